package worker

import (
	"context"
	"time"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/outcome"
)

// applyBreaker reports the transaction that began at the given time to the destination's circuit breaker, and
// defers the recipients whose rejection is the next hop's fault.
func (w *worker) applyBreaker(ctx context.Context, a *Attempt, x *transaction, began time.Time) {
	if a.unsent || isLocalError(x.err) || !w.destQueue.Site.UsesBreaker() {
		return
	}
	t := breaker.Transaction{
		Host: a.Host, Began: began, Application: a.Message.Accepted.Owner(), Upstreams: w.history.Upstreams,
		Results: make([]breaker.Result, len(x.verdicts)),
	}
	for i := range x.verdicts {
		v := &x.verdicts[i]
		queued := &a.Message.Recipients[v.Recipient]
		t.Results[i] = breaker.Result{
			Key:      breaker.Key{ID: a.Message.Accepted.ID, N: v.Recipient},
			Envelope: breaker.Envelope{From: w.message.From, To: w.message.Recipients[i].Address},
			Queued:   queued.Address, Previous: queued.Reply, PreviousAt: w.toLocalTime(a.leader, queued.LastFailed),
		}
		if a.session != nil {
			t.Results[i].Elsewhere = a.session.Task.Rejected[v.Recipient]
		}
		if v.What == outcome.Delivered || v.Class.Scope != "" {
			t.Results[i].Reply = v.Reply
			t.Results[i].Kind = v.Kind
			t.Results[i].Class = v.Class
		}
	}
	w.destQueue.Site.Judge(ctx, w.conn, &t)
	a.judged = t.Results
	for i := range t.Results {
		if r := &t.Results[i]; r.Wait {
			v := &x.verdicts[i]
			v.What = outcome.Deferred
			v.HopRefused = true
			v.Reply = r.Reply
			v.Class = r.Class
		}
	}
}
