package group

import "time"

// RoundTrip returns the minimum time for a quorum to respond to this node, excluding disk latency. It returns
// 0 if this node is not the leader or has no measurement.
func (g *Group) RoundTrip() time.Duration { return time.Duration(g.roundTrip.Load()) }

// updateRoundTrip refreshes the value that RoundTrip returns.
func (r *replica) updateRoundTrip() {
	var d time.Duration
	if r.activeTerm.Load() != 0 {
		d = r.transport.RoundTrip(r.voters())
	}
	r.g.roundTrip.Store(int64(d))
}
