package table

import "strings"

// Form is how a file is written.
type Form uint8

const (
	// Keys have a key and a text in each entry.
	Keys Form = iota
	// Nets have networks, as cidr_table(5).
	Nets
	// Patterns have regular expressions, as regexp_table(5) and pcre_table(5).
	Patterns
)

// Options say how a table is read and asked.
type Options struct {
	Form Form
	// Tag is what keys begin with that count, as in Sendmail's access database; "": all.
	Tag string
	// Subdomains: a domain stands for those below it.
	Subdomains bool
	// Find are the forms of Stands that count; nil: all but local and parents.
	Find []string
	// Locals: the local-part of an address is a key, too.
	Locals bool
	// Single: each line is an entry, also one that begins with white space.
	Single bool
}

// content is what a file says.
type content interface {
	lookUp(q Question) (Answer, bool)
	size() int
}

// parse reads the text of a file. wrong are lines that cannot be read, and dead those that
// never count: the table works without them.
func parse(text []byte, o Options) (c content, wrong, dead faults) {
	switch o.Form {
	case Nets:
		return parseNets(text, o, &wrong, &dead), wrong, dead
	case Patterns:
		return parsePatterns(text, &wrong), wrong, dead
	}
	return parseEntries(text, o, &wrong, &dead), wrong, dead
}

// Pairs is a table of a text "a.example=mail.a.example b.example=…". A colon may stand
// in the place of the sign.
func Pairs(text string, o Options) (Table, error) {
	var b strings.Builder
	var wrong faults
	n := 0
	for word := range strings.FieldsSeq(text) {
		n++
		cut := strings.IndexAny(word, "=:")
		if cut <= 0 { // it may be a secret, and is not shown
			wrong.add(0, "item %d is not a key=value pair", n)
			continue
		}
		b.WriteString(quoted(word[:cut]) + " " + word[cut+1:] + "\n")
	}
	if len(wrong.list) > 0 {
		return nil, wrong.in("pairs")
	}
	c, wrong, _ := parse([]byte(b.String()), o)
	if len(wrong.list) > 0 {
		return nil, wrong.in("pairs")
	}
	return constant{c}, nil
}

// quoted is a key between quotes, in which nothing means anything.
func quoted(key string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(key) + `"`
}

// constant is a table without a file.
type constant struct{ content }

// Lookup implements Table.
func (c constant) Lookup(q Question) (Answer, bool, error) {
	a, ok := c.lookUp(q)
	a.File, a.Line = "", 0
	return a, ok, nil
}

// Look implements Table: nothing changes.
func (constant) Look() error { return nil }

// Fresh implements Table.
func (constant) Fresh() bool { return true }

// Waits implements Table.
func (constant) Waits() bool { return false }
