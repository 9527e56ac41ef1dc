package route

import "slices"

// SameNextHops reports whether two tables have the same routers with the same configured hosts. It does not
// compare conditions or the contents of lookup tables.
func (t *Table) SameNextHops(other *Table) bool { return sameNextHops(t.routers, other.routers) }

// sameNextHops compares two lists of routers, including their upstreams.
func sameNextHops(a, b []router) bool {
	return slices.EqualFunc(a, b, func(a, b router) bool {
		return a.Name == b.Name && a.key == b.key && a.MX == b.MX && a.Accept == b.Accept && sameNextHops(a.upstreams, b.upstreams)
	})
}
