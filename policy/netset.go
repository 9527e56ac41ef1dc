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
		sorted = append(sorted, unmapPrefix(p).Masked())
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

// unmapPrefix turns ::ffff:10.0.0.0/104 into 10.0.0.0/8.
func unmapPrefix(p netip.Prefix) netip.Prefix {
	if p.Addr().Is4In6() && p.Bits() >= 96 {
		return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p
}

// Contains reports whether an address is in the set.
func (s staticNetSet) Contains(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	after := sort.Search(len(s), func(i int) bool { return addr.Less(s[i].Addr()) })
	return after > 0 && s[after-1].Contains(addr)
}
