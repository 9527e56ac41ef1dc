package delivery

import (
	"slices"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// chooseUpstream sets the target of g to its best usable upstream and returns all upstreams, or nil if the
// router has none. If none is usable, it picks the first one that is not suspended.
func (d *Deliverer) chooseUpstream(g *recipient.Group, m *state.Message) *activequeue.Upstreams {
	if g.Upstreams == nil {
		return nil
	}
	upstreams := &activequeue.Upstreams{MovesLeft: len(g.Upstreams.Targets) - 1, MayAcceptLater: g.Upstreams.Incomplete}
	allowed := -1
	targets := untriedFirst(g.Upstreams.Targets, &m.Recipients[g.Recipients[0]])
	for i, t := range targets {
		g.Target = t
		s := d.siteOf(*g, m)
		upstreams.Sites = append(upstreams.Sites, s)
		if allowed < 0 && !d.suspensions.IsSuspended(s) {
			allowed = i
		}
	}
	best := d.workers.FirstUsable(upstreams.Sites)
	if best < 0 {
		best = max(allowed, 0)
	}
	g.Target = targets[best]
	return upstreams
}

// untriedFirst returns the upstreams, starting after the one that last refused the content for r. An attempt transmits it
// only twice, and would otherwise never reach the later ones.
func untriedFirst(targets []route.Target, r *state.Recipient) []route.Target {
	if r.Error != event.ErrorContent {
		return targets
	}
	next := 1 + slices.IndexFunc(targets, func(t route.Target) bool {
		return slices.ContainsFunc(t.Hosts, func(h route.Host) bool { return h.Name == r.Host })
	})
	return slices.Concat(targets[next:], targets[:next])
}

// divertJobs moves jobs that are waiting for an unavailable upstream to one that is ready.
func (d *Deliverer) divertJobs() {
	for _, dq := range d.activeQueue.Divert(func(s *site.Site) bool { return d.suspensions.IsSuspended(s) }) {
		d.workers.Start(dq)
	}
}
