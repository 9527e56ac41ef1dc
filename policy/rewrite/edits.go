package rewrite

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/mail/header"
	"quorumta/policy"
)

// Action is what an Edit does with a matching header field.
type Action string

// The actions. Keep only prevents later edits from matching the field.
const (
	Remove  Action = "remove"
	Replace Action = "replace"
	Prepend Action = "prepend"
	Keep    Action = "keep"
)

// Pattern is a regular expression that a header field must match or, if it is negated, must not match.
type Pattern struct {
	expr    *regexp.Regexp
	negated bool
}

// ParsePattern parses /expression/ or !/expression/. Case is ignored, and a dot also matches the line breaks of a
// folded field.
func ParsePattern(text string) (Pattern, error) {
	text, negated := strings.CutPrefix(text, "!")
	if len(text) < 2 || text[0] != '/' || text[len(text)-1] != '/' {
		return Pattern{}, errors.New("a pattern must be written as /expression/ or !/expression/")
	}
	if _, err := regexp.Compile(text[1 : len(text)-1]); err != nil { // so that the error quotes only the user's text
		return Pattern{}, err
	}
	expr, err := regexp.Compile("(?is)" + text[1:len(text)-1])
	return Pattern{expr, negated}, err
}

// Groups returns the number of groups that an Edit's text can refer to.
func (p Pattern) Groups() int {
	if p.negated {
		return 0
	}
	return p.expr.NumSubexp()
}

// groupReference matches $1 to $9, and $$ for a dollar sign.
var groupReference = regexp.MustCompile(`\$[1-9$]`)

// HighestGroup returns the highest group number in an Edit's text, or 0.
func HighestGroup(text string) (n int) {
	for _, reference := range groupReference.FindAllString(text, -1) {
		if reference != "$$" {
			n = max(n, int(reference[1]-'0'))
		}
	}
	return n
}

// Edit changes the header fields that match its patterns. It is safe for concurrent use.
type Edit struct {
	Name string
	// If, unless nil, selects the messages.
	If *policy.Condition
	// Match is not empty. Text refers to the groups of its first pattern.
	Match  []Pattern
	Action Action
	// Text is the new field, as "Name: value".
	Text string
	// Transports restricts the edit to mail sent through these transports. Nil means all mail.
	Transports []string
}

// Edits is a list of edits, of which the first that matches a field applies.
type Edits []Edit

// ForTransport returns the edits for all mail, and those that name the transport.
func (edits Edits) ForTransport(transport string) (general, specific Edits) {
	for _, e := range edits {
		if e.Transports == nil {
			general = append(general, e)
		} else if slices.Contains(e.Transports, transport) {
			specific = append(specific, e)
		}
	}
	return general, specific
}

// Matching returns the edits whose conditions are true for a message.
func (edits Edits) Matching(f *policy.Input) (Edits, error) {
	var matching Edits
	for _, e := range edits {
		if e.If != nil {
			if is, err := e.If.Eval(f); err != nil {
				return nil, fmt.Errorf("header edit %s: %w", e.Name, err)
			} else if !is {
				continue
			}
		}
		matching = append(matching, e)
	}
	return matching, nil
}

// Apply returns the edited header and the names of the edits that changed it. It ignores their conditions.
func (edits Edits) Apply(h header.Header, utf8 bool) (out header.Header, names []string) {
	out = make(header.Header, 0, len(h))
	for _, field := range h {
		text := strings.TrimSuffix(strings.ReplaceAll(string(field), "\r\n", "\n"), "\n")
		i := slices.IndexFunc(edits, func(e Edit) bool { return e.matches(text) })
		if i < 0 {
			out = append(out, field)
			continue
		}
		result := edits[i].apply(field, text, utf8)
		if !slices.Equal(result, header.Header{field}) && !slices.Contains(names, edits[i].Name) {
			names = append(names, edits[i].Name)
		}
		out = append(out, result...)
	}
	return out, names
}

// matches reports whether the text of a field satisfies all patterns.
func (e *Edit) matches(text string) bool {
	return !slices.ContainsFunc(e.Match, func(p Pattern) bool { return p.expr.MatchString(text) == p.negated })
}

// apply returns the fields that take the place of a matching field. The sender controls the groups, so a result
// that is not a field leaves the message unchanged instead of deferring it.
func (e *Edit) apply(field header.Field, text string, utf8 bool) header.Header {
	if e.Action == Remove {
		return nil
	}
	added, valid := e.newField(text, utf8)
	switch {
	case e.Action == Keep || !valid:
		return header.Header{field}
	case e.Action == Prepend:
		return header.Header{added, field}
	}
	return header.Header{added}
}

// newField returns e.Text with the groups of a matching field filled in. It preserves their folding.
func (e *Edit) newField(text string, utf8 bool) (header.Field, bool) {
	groups := e.Match[0].expr.FindStringSubmatch(text)
	line := groupReference.ReplaceAllStringFunc(e.Text, func(reference string) string {
		if reference == "$$" {
			return "$"
		}
		if n := int(reference[1] - '0'); n < len(groups) {
			return groups[n]
		}
		return ""
	})
	name, value, found := strings.Cut(line, ":")
	name = strings.TrimRight(name, " \t")
	if !found || !header.IsName(name) {
		return "", false
	}
	if !utf8 && strings.ContainsFunc(e.Text, func(r rune) bool { return r >= 0x80 }) {
		return header.ParseField(line, false)
	}
	field := header.NewRawField(name, value)
	for line := range strings.Lines(string(field)) {
		if len(line) > maxLineBytes {
			return field.Folded(), true
		}
	}
	return field, true
}
