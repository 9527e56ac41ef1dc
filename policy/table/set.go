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

// Match is like Contains, and also returns the prefix length of the most specific network that contains the address. In a
// file with conditions or exclusions, it is that of the line which decides.
func (s NetSet) Match(a netip.Addr) (bits int, ok bool) {
	a = a.Unmap().WithZone("")
	switch c := s.current.Load().content.(type) {
	case *nets:
		return c.longestMatch(a)
	case rules:
		r := c.firstMatch(a.String())
		if r == nil || r.negated {
			return 0, false
		}
		network, _ := r.matcher.(networkMatcher)
		return network.net.Bits(), true
	}
	return 0, false
}

// NameSet is a set of strings from a file. A domain with a leading dot matches its subdomains.
type NameSet struct{ *File }

// Contains reports whether text is in the set.
func (n NameSet) Contains(text string) bool {
	e, ok := n.current.Load().content.(*entries)
	return ok && e.contains(text)
}
