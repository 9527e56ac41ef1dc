package aliases

import "strings"

// mostFaults is how many items of a list that cannot be read are told one by one.
const mostFaults = 20

// ParseFile reads a list that stands in a file. Items that cannot be read are left out and
// told, and the others get their mail. A line that lacks a quote costs itself alone.
//
// The error is the first *Mistake where hardly any item can be read, or one with a word
// between colons, which may mean something for the whole list.
func ParseFile(list string) ([]Item, []Fault, error) {
	var first *Mistake
	var faults []Fault
	unread := 0
	r := reader{skip: func(m *Mistake) bool {
		if unread++; first == nil {
			first = m
		}
		if unread <= mostFaults {
			faults = append(faults, Fault{m.Line, m.Error() + "; this entry is skipped, and the other list members still receive mail"})
		}
		return !strings.HasPrefix(strings.TrimLeft(m.Item, `"`), ":")
	}}
	number := 0
	for line := range strings.Lines(list) {
		number++
		if err := r.read(line, number); err != nil {
			return nil, nil, err
		}
		if r.ended != nil {
			break
		}
	}
	if hardlyAny(len(r.items), unread) && r.ended == nil {
		return nil, nil, first
	}
	return r.result(), faults, nil
}

// hardlyAny reports whether so little of a file can be read that it is not what it should be.
func hardlyAny(read, unread int) bool { return unread > 0 && read*10 < max(unread, 10) }
