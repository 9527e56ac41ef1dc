package delivery

import (
	"quorumta/delivery/activequeue"
	"quorumta/delivery/recipient"
	"quorumta/delivery/site"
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
	for i, t := range g.Upstreams.Targets {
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
	g.Target = g.Upstreams.Targets[best]
	return upstreams
}

// divertJobs moves jobs that are waiting for an unavailable upstream to one that is ready.
func (d *Deliverer) divertJobs() {
	for _, dq := range d.activeQueue.Divert(func(s *site.Site) bool { return d.suspensions.IsSuspended(s) }) {
		d.workers.Start(dq)
	}
}
