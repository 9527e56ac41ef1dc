package table

import (
	"strings"

	"quorumta/internal/memo"
)

// Form is the format of a table file.
type Form uint8

const (
	// Keys has a key and a value in each entry.
	Keys Form = iota
	// Nets has networks, as in cidr_table(5).
	Nets
	// Patterns has regular expressions, as in regexp_table(5) and pcre_table(5).
	Patterns
)

// FormNamed returns the form that has this name in the configuration. The default is Keys.
func FormNamed(name string) Form {
	return map[string]Form{"nets": Nets, "patterns": Patterns}[name]
}

// Options configures how a table is parsed and queried.
type Options struct {
	Form Form
	// Tag selects the keys with this prefix, as in Sendmail's access database. "" selects all.
	Tag string
	// Subdomains makes a domain also match its subdomains.
	Subdomains bool
	// FallbackForms lists the fallback key forms to try, as defined by FallbackKeys. Nil selects the order of tryFallbacks.
	FallbackForms []string
	// BareLocalParts makes the bare local-part of an address a key too.
	BareLocalParts bool
	// SingleLine makes each line an entry, even if it starts with white space.
	SingleLine bool
	// Admit returns an error if Poll must not load the changed file at path. If it is nil, Poll compares the Summary
	// with that of the loaded version.
	Admit func(path string) error
	// Memo, if set, shares parsed files with its other users.
	Memo *memo.Store
}

// content is the parsed form of a file.
type content interface {
	lookUp(q Query) (Result, bool)
	size() int
}

// parse parses the text of a file. errs lists invalid lines and warnings lists ineffective ones, all of them if unlimited
// is set. The table works without both.
func parse(text []byte, o Options, unlimited bool) (c content, errs, warnings errorCollector) {
	errs.unlimited = unlimited
	warnings.unlimited = unlimited
	switch o.Form {
	case Nets:
		c = parseNets(text, o, &errs, &warnings)
	case Patterns:
		c = parsePatterns(text, &errs)
	default:
		c = parseEntries(text, o, &errs, &warnings, nil)
	}
	return c, errs, warnings
}

// ParsePairs builds a table from text such as "a.example=mail.a.example b.example=…". A colon may replace the
// equals sign.
func ParsePairs(text string, o Options) (Table, error) {
	var b strings.Builder
	var errs errorCollector
	n := 0
	for word := range strings.FieldsSeq(text) {
		n++
		sep := strings.IndexAny(word, "=:")
		if sep <= 0 { // the item may be a secret, so the message omits it
			errs.add(0, "item %d is not a key=value pair", n)
			continue
		}
		b.WriteString(quoteKey(word[:sep]) + " " + word[sep+1:] + "\n")
	}
	if len(errs.list) > 0 {
		return nil, errs.forFile("pairs")
	}
	c, errs, warnings := parse([]byte(b.String()), o, true)
	if len(errs.list) > 0 {
		return nil, errs.forFile("pairs")
	}
	return staticTable{c, warnings.forFile("")}, nil
}

// quoteKey quotes a key, so that none of its characters is parsed as a separator or a comment.
func quoteKey(key string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(key) + `"`
}

// staticTable is a table without a file.
type staticTable struct {
	content
	ineffective LineErrors
}

// Lookup implements Table.
func (c staticTable) Lookup(q Query) (Result, bool, error) {
	a, ok := c.lookUp(q)
	a.File = ""
	a.Line = 0
	return a, ok, nil
}

// Poll implements Table. The table never changes.
func (staticTable) Poll() error { return nil }

// IsCurrent implements Table.
func (staticTable) IsCurrent() bool { return true }

// MayBlock implements Table.
func (staticTable) MayBlock() bool { return false }
