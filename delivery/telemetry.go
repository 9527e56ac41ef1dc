package delivery

import (
	"quorumta/delivery/meters"
)

// currentLoad returns the current values of the load gauges.
func (d *Deliverer) currentLoad() meters.Load {
	l := d.window.Load()
	return meters.Load{
		Jobs: l.Jobs, Waiting: l.Waiting, Connections: l.Workers, Suspended: l.Suspended,
		Paused: int(d.leaders.paused.Load()), Failures: d.failures.Len(),
	}
}

// failingSites returns the failing destinations for the metrics.
func (d *Deliverer) failingSites() []meters.Failing {
	var list []meters.Failing
	waiting, now := d.window.Waiting(), d.o.Now()
	for _, s := range d.sites.All() {
		if since, ok := s.FailingSince(); ok {
			list = append(list, meters.Failing{Site: s.Key(), Named: s.Named(), Since: now.Sub(since), Waiting: waiting[s.Key()]})
		}
	}
	return list
}
