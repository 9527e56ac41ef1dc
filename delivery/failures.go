package delivery

import (
	"context"

	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/sorting"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// allFailing tells those recipients of a group who need not be tried now: all hosts of
// their site are known to fail, for longer than jobs wait for a site, and none is
// due. Who has come to the end of a rule's time gets a last try, unless the hosts
// have, too: then there is one for all in each interval (Exim's
// delay_after_cutoff). What an operator wants tried is tried.
func (d *Deliverer) allFailing(q *queue.Office, m *state.Message, g sorting.Group) (wait []outcome.Verdict, try []uint32) {
	if q.WasRetried(m.Accepted.ID) {
		return nil, g.Recipients
	}
	f, ok := d.failures.Together(failures.Hosts(g.Target.Hosts))
	now := q.Now()
	f = f.By(d.failures.Behind(now))
	rules := d.rules.Load().Retry
	if !ok || now.Sub(f.First) < d.o.Limits.Patience || !f.Next.After(now) || f.Past && rules.Options().TryAfterCutoff {
		return nil, g.Recipients
	}
	for _, n := range g.Recipients {
		r := &m.Recipients[n]
		plan := rules.Plan(retry.Error{
			Recipient: r.Address, Sender: m.Accepted.Envelope.From, Kind: f.Kind, Reply: f.Reply, MX: !g.Target.Named,
			Since: f.First, FirstFailed: r.FirstFailed, Now: now,
		})
		if plan.Expired && !plan.Past {
			try = append(try, n)
			continue
		}
		wait = append(wait, outcome.Verdict{
			Recipient: n, What: outcome.Deferred, Kind: f.Kind, Reply: f.Reply, Router: g.Router, Wait: f.Next,
		})
	}
	return wait, try
}

// putOffFailing puts off those recipients of a group whose site is known to be bad, and
// returns those who are to be tried.
func (d *Deliverer) putOffFailing(q *queue.Office, m *state.Message, g sorting.Group) []uint32 {
	wait, try := d.allFailing(q, m, g)
	if len(wait) > 0 {
		a := d.workers.NewAttempt(q, m, nil)
		a.SetRoute(g.Router, g.Target, &g.Handling)
		a.Host, a.IP = g.Target.Hosts[0].Name, g.Target.Hosts[0].Addr.String()
		a.Record(wait)
	}
	return try
}

// makeDue makes recipients due. It uses up no retry step.
func (d *Deliverer) makeDue(ctx context.Context, q *queue.Office, id mail.MessageID, recipients []uint32) error {
	return d.o.Queue.Resolve(ctx, queue.Outcome{ID: id, Events: []event.Event{&event.Deferred{
		Recipients: recipients, Attempt: event.Attempt{Node: d.o.Process.Node}, Due: q.Now(),
	}}})
}
