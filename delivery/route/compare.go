package route

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"quorumta/queue/event"
)

// SameNextHops reports whether two tables have the same routers with the same configured hosts. It does not
// compare conditions or the contents of lookup tables.
func (t *Table) SameNextHops(other *Table) bool { return sameNextHops(t.routers, other.routers) }

// sameNextHops compares two lists of routers, including their upstreams.
func sameNextHops(a, b []router) bool {
	return slices.EqualFunc(a, b, func(a, b router) bool {
		return a.Name == b.Name && a.key == b.key && a.MX == b.MX && a.Accept == b.Accept && sameNextHops(a.upstreams, b.upstreams)
	})
}

// Digests returns a digest for each router, by name. It covers the conditions and next hops of that router and of all
// earlier ones, and the settings of applications, so two tables with the same digest send the same mail there, unless their DNS results or lookups differ.
func (t *Table) Digests() map[string]string {
	digests := make(map[string]string, len(t.routers))
	sum := sha256.New()
	if d := t.applications.Digest; d != "" {
		sum.Write([]byte(d))
		digests[event.SandboxStep] = d
	}
	for i := range t.routers {
		r := &t.routers[i]
		_, _ = fmt.Fprintf(sum, "%q %q %q %q %q\n", r.Name, r.If.String(), r.Hosts, r.HostOptions.Fallback, r.nextHops) // writing to a hash never fails
		digests[r.Name] = fmt.Sprintf("%.8x", sum.Sum(nil))
	}
	return digests
}

// describeNextHops returns the value of Decision.NextHops. Nodes compare it, so its format must not change.
func (r *router) describeNextHops() string {
	var hops []string
	if r.Accept != "" {
		hops = append(hops, "accept "+r.Accept)
	}
	if r.MX {
		hops = append(hops, fmt.Sprintf("mx %d", r.Port))
	}
	for _, e := range slices.Concat(slices.Concat(r.groups, r.fallback)...) {
		hops = append(hops, e.String())
	}
	for i := range r.upstreams {
		hops = append(hops, r.upstreams[i].nextHops)
	}
	slices.Sort(hops) // nodes in different places may prefer different hosts
	return strings.Join(hops, ",")
}
