package presenter

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
)

// Everywhere maps node names to their destination state. The value is nil for a node that did not respond.
type Everywhere map[string]*api.Sites

// merged combines the state of all nodes, summing the connections and queued mail of each destination.
func (e Everywhere) merged() *api.Sites {
	out := &api.Sites{}
	places, works := map[string]int{}, map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(e)) {
		s := e[node]
		if s == nil {
			continue
		}
		if len(out.Orders) == 0 {
			out.Orders = s.Orders // the same on all nodes
		}
		if len(out.Reroutes) == 0 {
			out.Reroutes = s.Reroutes
		}
		if len(out.Lessons) == 0 {
			out.Lessons = s.Lessons
		}
		for _, x := range s.Sites {
			works[x.Key] = works[x.Key] || !isFailing(&x) && x.Connections > 0
			i, known := places[x.Key]
			if !known {
				places[x.Key] = len(out.Sites)
				out.Sites = append(out.Sites, x)
				continue
			}
			all := &out.Sites[i]
			all.Connections, all.Limit, all.Waiting = all.Connections+x.Connections, all.Limit+x.Limit, all.Waiting+x.Waiting
			all.Ordered = all.Ordered || x.Ordered
			if x.Suspended != nil && (all.Suspended == nil || x.Suspended.Before(all.Suspended.Time)) {
				all.Suspended, all.Why = x.Suspended, x.Why
			}
			all.Failing, all.Why = earlier(all.Failing, x.Failing), cmp.Or(all.Why, x.Why)
		}
	}
	for i := range out.Sites {
		if x := &out.Sites[i]; works[x.Key] && x.Suspended == nil {
			x.Failing, x.Why = nil, "" // stale state of a node that has not tried it since
		}
	}
	return out
}

// isFailing reports whether a destination is backing off or has not been reached since it did.
func isFailing(x *api.Site) bool { return x.Suspended != nil || x.Failing != nil }

// sitePage returns the path of a destination's page, named after its first host.
func sitePage(key string, hosts []string) string {
	if len(hosts) > 0 && hosts[0] != "" {
		return SiteURL(hosts[0])
	}
	return SiteURL(key)
}

// queuedRecipients returns the number of queued recipients whose domain was last attempted at x. It returns 0
// if that is unknown or less than x's active queue. If several destinations share a host, the mail belongs to
// the one that fails with the same reply, or else to the one that works.
func queuedRecipients(x *api.Site, all []api.Site, b *api.Backlog) (recipients uint64) {
	if b == nil {
		return 0
	}
	for _, w := range b.Domains {
		if !slices.Contains(x.Hosts, w.Host) {
			continue
		}
		there := slices.DeleteFunc(slices.Clone(all), func(s api.Site) bool { return !slices.Contains(s.Hosts, w.Host) })
		if len(there) > 1 {
			explains := func(s api.Site) bool { return isFailing(&s) && strings.HasSuffix(s.Why, w.Reply) }
			failing := slices.ContainsFunc(there, explains)
			there = slices.DeleteFunc(there, func(s api.Site) bool { return failing && !explains(s) || !failing && isFailing(&s) })
		}
		if len(there) == 1 && there[0].Key == x.Key {
			recipients += uint64(w.Recipients)
		}
	}
	if recipients < uint64(x.Waiting) {
		return 0
	}
	return recipients
}

// backlogAgeNote says when a backlog was counted, or returns nil if that was less than five seconds ago.
func backlogAgeNote(c Clock, b *api.Backlog) Line {
	const fresh = 5 * time.Second
	if b == nil || b.AsOf == nil || c.Now.Sub(b.AsOf.Time) < fresh {
		return nil
	}
	return Of(" Recipients were counted at ", c.Exactly(b.AsOf.Time), ".")
}

// unresponsiveNote names the nodes that did not respond, or returns nil if all did.
func (e Everywhere) unresponsiveNote() Line {
	var all []Piece
	for _, node := range slices.Sorted(maps.Keys(e)) {
		if e[node] == nil {
			all = append(all, Piece{Text: node})
		}
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return Of(all[0], " is not responding, so its data is missing.")
	}
	return Of(joinList(9, all), " are not responding, so their data is missing.")
}

// Known reports whether any node has a matching destination.
func (e Everywhere) Known() bool { return len(e.merged().Sites) > 0 }

// Ordered adds the suspensions from others to each node's state, and replaces its routing overrides with
// theirs.
func (e Everywhere) Ordered(others Everywhere) {
	more := others.merged()
	for _, s := range e {
		if s != nil {
			s.Orders, s.Reroutes = append(s.Orders, more.Orders...), more.Reroutes
		}
	}
}
