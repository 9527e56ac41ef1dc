package delivery

import (
	"quorumta/delivery/site"
	"quorumta/delivery/worker"
	"quorumta/mail"
	"quorumta/queue/state"
)

// currentLoad returns the current values of the load gauges.
func (d *Deliverer) currentLoad() worker.Load {
	l := d.activeQueue.Load()
	return worker.Load{
		Jobs: l.Jobs, Waiting: l.Waiting, Connections: l.Workers, Suspended: l.Suspended,
		Paused: int(d.leaders.paused.Load()), Failures: d.failures.Len(),
	}
}

// IsStale reports whether a destination's last failure is irrelevant to the mail that this node delivers. That
// includes a failure for which this node is to blame, because another one delivers there.
func (d *Deliverer) IsStale(s *site.Site) bool {
	// Suspended mail is not tried, so its failure is current only while the probes of a configured host confirm it.
	_, failing := s.Failing()
	skipSuspended := d.suspensions.HasSuspensions() && (!failing || !s.HasConfiguredHosts())
	return s.IsStale(func(id mail.MessageID, n uint32) *state.Recipient { return d.findRecipient(id, n, skipSuspended) })
}

// findRecipient implements site.FindRecipient for the shards that this node leads or helps. It loads the message only
// if skipSuspended is set, and then returns nil if a suspension of its mail applies.
func (d *Deliverer) findRecipient(id mail.MessageID, n uint32, skipSuspended bool) *state.Recipient {
	q := d.leaderOf(id)
	if q == nil {
		q = d.helpedReplica(id)
	}
	if q == nil {
		return nil
	}
	p, ok := q.Progress(id, n)
	if !ok || p.MessageHeld || p.Phase == state.Held { // held mail is not tried, so it would not notice a repair
		return nil
	}
	if skipSuspended {
		if m, _ := d.workers.ReadMessage(q, id, []uint32{n}); m != nil && d.suspensions.SuspendedBy(m, n, nil) != "" {
			return nil
		}
	}
	return &p.Recipient
}

// failingSites returns the worst failing destinations for the metrics, except for stale ones.
func (d *Deliverer) failingSites() []worker.FailingSite {
	var list []worker.FailingSite
	byKey := map[string]*site.Site{}
	waiting := d.activeQueue.WaitingBySite()
	now := d.o.Now()
	for _, s := range d.sites.All() {
		if since, ok := s.FailingSince(); ok {
			byKey[s.Key()] = s
			list = append(list, worker.FailingSite{Site: s.Key(), Configured: s.HasConfiguredHosts(), Duration: now.Sub(since), Waiting: waiting[s.Key()]})
		}
	}
	return worker.WorstFailing(list, func(key string) bool { return d.IsStale(byKey[key]) })
}
