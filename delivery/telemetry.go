package delivery

import (
	"quorumta/delivery/meters"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/state"
)

// currentLoad returns the current values of the load gauges.
func (d *Deliverer) currentLoad() meters.Load {
	l := d.window.Load()
	return meters.Load{
		Jobs: l.Jobs, Waiting: l.Waiting, Connections: l.Workers, Suspended: l.Suspended,
		Paused: int(d.leaders.paused.Load()), Failures: d.failures.Len(),
	}
}

// Stale reports whether a destination's last failure is irrelevant to the mail that this node delivers. That
// includes a failure for which this node is to blame, because another one delivers there.
func (d *Deliverer) Stale(s *site.Site) bool {
	return s.Stale(func(id mail.MessageID) *state.Message {
		q, m := d.findMessage(id)
		if q == nil {
			return d.findDelegated(id)
		}
		return m
	})
}

// failingSites returns the failing destinations for the metrics, except for stale ones.
func (d *Deliverer) failingSites() []meters.Failing {
	var list []meters.Failing
	waiting := d.window.Waiting()
	now := d.o.Now()
	for _, s := range d.sites.All() {
		if since, ok := s.FailingSince(); ok && !d.Stale(s) {
			list = append(list, meters.Failing{Site: s.Key(), Named: s.HasConfiguredHosts(), Since: now.Sub(since), Waiting: waiting[s.Key()]})
		}
	}
	return list
}
