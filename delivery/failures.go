package delivery

import (
	"context"

	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// splitByHostFailure returns deferrals for the recipients of g that need not be tried now, and the recipients
// to try. It defers when all hosts of the destination have been failing for longer than Limits.MaxJobWait and
// none is due for a retry.
//
// A recipient whose retry time has run out gets a last attempt, unless the hosts are also past their cutoff;
// then all mail shares one attempt per interval (Exim's delay_after_cutoff). A message that an operator has
// retried or resent is always tried.
func (d *Deliverer) splitByHostFailure(q *leader.Leader, m *state.Message, g recipient.Group) (wait []outcome.Verdict, try []uint32) {
	if q.WasRetried(m.Accepted.ID) || m.Accepted.Resent.OriginalID != "" {
		return nil, g.Recipients
	}
	f, ok := d.failures.CombinedFailure(g.Target.Egress.Origin(), failures.HostKeys(g.Target.Hosts))
	now := q.Now()
	f = f.Shifted(d.failures.ClockLag(now))
	rules := d.rules.Load().Retry
	tryEach := rules.Options().TryAfterCutoff || f.Kind == event.ErrorAuth // the password file may have changed
	if !ok || now.Sub(f.First) < d.o.Limits.MaxJobWait || !f.Next.After(now) || (f.PastCutoff && tryEach) {
		return nil, g.Recipients
	}
	for _, n := range g.Recipients {
		r := &m.Recipients[n]
		plan := rules.Plan(retry.Error{
			Recipient: r.Address, Sender: m.Accepted.Envelope.From, Kind: f.Kind, Reply: f.Reply, MX: !g.Target.Configured,
			Since: f.First, FirstFailed: r.FirstFailed, Now: now,
		})
		if plan.Expired && !plan.PastCutoff {
			try = append(try, n)
			continue
		}
		wait = append(wait, outcome.Verdict{
			Recipient: n, Outcome: outcome.Deferred, Kind: f.Kind, Reply: f.Reply, Router: g.Router, WaitUntil: f.Next,
		})
	}
	return wait, try
}

// isRetryScheduled reports whether all hosts of t are failing, and their next attempt is yet to come.
func (d *Deliverer) isRetryScheduled(t route.Target) bool {
	f, failing := d.failures.CombinedFailure(t.Egress.Origin(), failures.HostKeys(t.Hosts))
	return failing && d.failures.ClockLag(f.Next) > 0
}

// deferIfHostsFailing defers the recipients of g whose hosts are known to be failing, and returns the
// recipients to try.
func (p *preparation) deferIfHostsFailing(g recipient.Group) []uint32 {
	wait, try := p.splitByHostFailure(p.leader, p.m, g)
	if len(wait) > 0 {
		a := p.newAttempt()
		a.SetRoute(g.Router, g.Target, &g.Handling)
		a.Host = g.Target.Hosts[0].Name
		a.IP = g.Target.Hosts[0].Addr.String()
		a.Record(wait)
	}
	return try
}

// makeDue makes recipients due now without consuming a retry step.
func (d *Deliverer) makeDue(ctx context.Context, q *leader.Leader, id mail.MessageID, recipients []uint32) error {
	return d.o.Queue.CommitOutcome(ctx, queue.Outcome{ID: id, Events: []event.Event{&event.Deferred{
		Recipients: recipients, Attempt: event.Attempt{Node: d.o.Process.Node}, Due: q.Now(),
	}}})
}
