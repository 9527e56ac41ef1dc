package policy

import (
	"net/netip"
	"slices"
	"sort"
)

// staticNetSet is a fixed set of IP addresses, stored as disjoint prefixes in ascending order.
type staticNetSet []netip.Prefix

// newStaticNetSet sorts the prefixes and drops those within their predecessor. This works because any two
// prefixes are nested or disjoint.
func newStaticNetSet(prefixes []netip.Prefix) staticNetSet {
	sorted := make([]netip.Prefix, 0, len(prefixes))
	for _, p := range prefixes {
		sorted = append(sorted, CanonicalPrefix(p))
	}
	slices.SortFunc(sorted, func(a, b netip.Prefix) int {
		if c := a.Addr().Compare(b.Addr()); c != 0 {
			return c
		}
		return a.Bits() - b.Bits()
	})
	var set staticNetSet
	for _, p := range sorted {
		if n := len(set); n > 0 && set[n-1].Overlaps(p) {
			continue
		}
		set = append(set, p)
	}
	return set
}

// CanonicalPrefix returns p without host bits, and as an IPv4 network if it is one mapped to IPv6.
func CanonicalPrefix(p netip.Prefix) netip.Prefix { return unmapPrefix(p).Masked() }

// unmapPrefix turns ::ffff:10.0.0.0/104 into 10.0.0.0/8.
func unmapPrefix(p netip.Prefix) netip.Prefix {
	if p.Addr().Is4In6() && p.Bits() >= 96 {
		return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p
}

// Contains reports whether an address is in the set.
func (s staticNetSet) Contains(addr netip.Addr) bool {
	_, ok := s.Match(addr)
	return ok
}

// Match implements NetSet.
func (s staticNetSet) Match(addr netip.Addr) (bits int, ok bool) {
	addr = addr.Unmap().WithZone("")
	after := sort.Search(len(s), func(i int) bool { return addr.Less(s[i].Addr()) })
	if after == 0 || !s[after-1].Contains(addr) {
		return 0, false
	}
	return s[after-1].Bits(), true
}
