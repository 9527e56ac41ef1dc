package sitestate

import (
	"cmp"
	"maps"
	"slices"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
)

// NextHop is the state of a configured next hop in the whole cluster.
type NextHop struct {
	// Site is its destination in the worst state. It has several if its mail uses several logins or source addresses.
	Site api.Site
	// Routers is empty if a table or a routing override names the hosts.
	Routers []string
	Waiting api.WaitingCount
}

// worstFirst orders the states by the attention that they need.
var worstFirst = []State{Failing, Rejecting, Deferring, Suspended, Unknown, Limiting, Healthy, Untried, Idle}

// compareStates orders destinations by their states, the worst first.
func compareStates(a, b *api.Site) int {
	return cmp.Compare(slices.Index(worstFirst, Of(a)), slices.Index(worstFirst, Of(b)))
}

// NextHops returns the next hops that the routers name, the worst first. One that no node has used is Untried. Hosts
// from tables and routing overrides are included while they have mail or a problem. sites is the result of Merge, and
// waiting may be nil.
func NextHops(configured []api.ConfiguredHop, sites []api.Site, waiting *api.WaitingMail) []NextHop {
	worst := map[string]api.Site{}
	for _, x := range api.WithWaitingHops(sites, waiting) {
		key := netutil.NextHopKey(x.Key)
		if other, seen := worst[key]; !seen || compareStates(&x, &other) < 0 {
			worst[key] = x
		}
	}
	var hops []NextHop
	for _, h := range configured {
		x := worst[h.Key]
		x.Key = cmp.Or(x.Key, h.Key)
		x.MailSuspended = x.MailSuspended || h.Suspended
		hops = append(hops, NextHop{Site: x, Routers: h.Routers, Waiting: waiting.ForHop(h.Key)})
		delete(worst, h.Key)
	}
	for _, key := range slices.Sorted(maps.Keys(worst)) {
		x := worst[key]
		if x.Recent == nil || !x.Recent.Configured {
			continue
		}
		// Release 28b0bacb reports no configured hops, but marks those that it has used.
		isListed := configured == nil && x.Recent.Listed
		if count := waiting.ForHop(key); isListed || count.Messages > 0 || IsProblem(&x) {
			hops = append(hops, NextHop{Site: x, Waiting: count})
		}
	}
	slices.SortStableFunc(hops, func(a, b NextHop) int { return compareStates(&a.Site, &b.Site) })
	return hops
}
