package delivery

import (
	"context"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/recipient"
	"quorumta/delivery/site"
	"quorumta/delivery/worker"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Workers call these methods during attempts.
var _ worker.Dispatcher = (*Deliverer)(nil)

// ActiveLeader implements worker.Dispatcher. It returns the active leader for leadership, or nil if that leadership has
// ended.
func (d *Deliverer) ActiveLeader(leadership activequeue.Leadership) *leader.Leader {
	return d.leaders.get(leadership)
}

// MayDeliver implements worker.Dispatcher. It reports whether the store is healthy and the leader's lease is
// valid. For a helper, the leader checks that itself.
func (d *Deliverer) MayDeliver(q *leader.Leader) bool {
	return q.IsReadOnly() || d.o.MayDeliver(q.Shard(), q.Term())
}

// Reroute implements worker.Dispatcher. It routes the recipients again, since addresses may have changed while
// the job waited, and reports whether all of them still go to s.
func (d *Deliverer) Reroute(ctx context.Context, q *leader.Leader, m *state.Message, recipients []uint32, s *site.Site) (recipient.Group, bool) {
	routed := d.routeAll(ctx, q, m, recipients)
	if len(routed.Groups) != 1 || len(routed.Unrouted) > 0 || len(routed.Expanded) > 0 {
		return recipient.Group{}, false
	}
	g := routed.Groups[0]
	for _, g.Target = range g.Targets() {
		if g.Target.Key == s.Key() {
			d.siteOf(g, m)
			return g, true
		}
	}
	return recipient.Group{}, false
}
