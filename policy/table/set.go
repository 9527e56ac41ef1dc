package table

import "net/netip"

// NetSet is a set of networks from a file, given by the first word of each line.
type NetSet struct{ *File }

// Contains reports whether an address is in one of the networks.
func (s NetSet) Contains(a netip.Addr) bool {
	switch c := s.current.Load().content.(type) {
	case *nets:
		_, found := c.find(a, 128, nil)
		return found
	case rules: // the file has conditions
		return c.contains(a.Unmap().WithZone("").String())
	}
	return false
}

// NameSet is a set of strings from a file. A domain with a leading dot matches its subdomains.
type NameSet struct{ *File }

// Contains reports whether text is in the set.
func (n NameSet) Contains(text string) bool {
	e, ok := n.current.Load().content.(*entries)
	return ok && e.contains(text)
}
