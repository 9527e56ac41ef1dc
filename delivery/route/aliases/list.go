package aliases

import "strings"

// maxFaults limits how many invalid items of a list are reported.
const maxFaults = 20

// ParseFile parses an included list. Invalid items are skipped and returned as faults, so the other members
// still get mail. An unclosed quote affects only its own line.
//
// It returns a *Mistake if almost no item is valid, or for an invalid directive, which might have applied to
// the whole list.
func ParseFile(list string) ([]Item, []Fault, error) {
	var first *Mistake
	var faults []Fault
	unread := 0
	r := listParser{skip: func(m *Mistake) bool {
		if unread++; first == nil {
			first = m
		}
		if unread <= maxFaults {
			faults = append(faults, Fault{m.Line, m.Error() + "; this entry is skipped, and the other list members still receive mail"})
		}
		return !strings.HasPrefix(strings.TrimLeft(m.Item, `"`), ":")
	}}
	number := 0
	for line := range strings.Lines(list) {
		number++
		if err := r.parse(line, number); err != nil {
			return nil, nil, err
		}
		if r.ended != nil {
			break
		}
	}
	if mostlyInvalid(len(r.items), unread) && r.ended == nil {
		return nil, nil, first
	}
	return r.result(), faults, nil
}

// mostlyInvalid reports whether so few entries are valid that the file is probably not an alias file.
func mostlyInvalid(read, unread int) bool { return unread > 0 && read*10 < max(unread, 10) }
