package table

import "net/netip"

// Set is a list in a file: the first word of each line.
type Set struct{ *File }

// Contains reports whether an address is in one of the networks.
func (s Set) Contains(a netip.Addr) bool {
	switch c := s.now.Load().content.(type) {
	case *nets:
		_, found := c.find(a, 128)
		return found
	case rules: // it has conditions
		return c.contains(a.Unmap().WithZone("").String())
	}
	return false
}

// Names is a list in a file of texts, and, with a dot before them, of domains that stand
// for those below.
type Names struct{ *File }

// Contains reports whether a text is in the list.
func (s Names) Contains(text string) bool {
	e, ok := s.now.Load().content.(*entries)
	return ok && e.contains(text)
}
