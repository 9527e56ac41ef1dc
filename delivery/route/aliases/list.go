package aliases

import "strings"

// maxErrors limits how many invalid items of a list are reported.
const maxErrors = 20

// ParseFile parses an included list. Invalid items are skipped and returned as problems, so the other members still get
// mail. An unclosed quote affects only its own line.
//
// It returns a *SyntaxError if almost no item is valid, or for an invalid directive, which might have applied to
// the whole list.
func ParseFile(list string) ([]Item, []LineProblem, error) {
	var first *SyntaxError
	var errs []LineProblem
	invalid := 0
	r := listParser{skip: func(m *SyntaxError) bool {
		invalid++
		if first == nil {
			first = m
		}
		if invalid <= maxErrors {
			errs = append(errs, LineProblem{Line: m.Line, Message: m.Error() + "; this entry is skipped, and the other list members still receive mail"})
		}
		return !strings.HasPrefix(strings.TrimLeft(m.Item, `"`), ":")
	}}
	number := 0
	for line := range strings.Lines(list) {
		number++
		if err := r.parse(line, number); err != nil {
			return nil, nil, err
		}
		if r.override != nil {
			break
		}
	}
	if mostlyInvalid(len(r.items), invalid) && r.override == nil {
		return nil, nil, first
	}
	return r.result(), errs, nil
}

// mostlyInvalid reports whether so few entries are valid that the file is probably not an alias file.
func mostlyInvalid(valid, invalid int) bool {
	return invalid > 0 && valid*10 < max(invalid, 10)
}
