package worker

import (
	"context"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/queue/event"
)

// describeTransaction returns the attempt's recipients in the form that the record of a next hop takes.
func (w *worker) describeTransaction(a *Attempt) breaker.Transaction {
	t := breaker.Transaction{
		Host: a.Host, Application: a.Message.Accepted.Owner(), HasUpstreams: w.history.HasUpstreams, Delegated: a.session != nil,
		Results: make([]breaker.Result, len(a.recipients)),
	}
	for i, n := range a.recipients {
		t.Results[i] = breaker.NewResult(a.Message, n, w.toLocalTime(a.leader, a.Message.Recipients[n].FirstFailed))
		if a.session != nil {
			t.Results[i].OtherNodeReply = a.session.Task.Rejected[n]
		}
	}
	return t
}

// applyBreaker adds the transaction that began at the given time to the circuit breaker of a configured next hop, and
// applies its decisions to the verdicts.
func (w *worker) applyBreaker(ctx context.Context, a *Attempt, x *transaction, began time.Time) {
	s := w.destQueue.Site
	if a.unsent || isLocalError(x.err) || !s.UsesBreaker() {
		return
	}
	t := w.describeTransaction(a)
	t.StartedAt = began
	t.LoadHistory = a.loadPastOutcomes
	for i := range x.verdicts {
		v := &x.verdicts[i]
		r := &t.Results[i]
		r.Envelope = breaker.Envelope{From: w.message.From, To: w.message.Recipients[i].Address}
		r.Reply = v.Reply
		r.Class = v.Class
		r.Rejected = v.Outcome == outcome.Failed
		r.Transmitted = v.Transmitted
		if r.Rejected || (v.Outcome == outcome.Deferred && !matchesPattern(s, v)) {
			r.Kind = v.Kind
		}
		if r.Kind == event.ErrorRecipient && x.result.Rcpts[i].Positive() {
			r.Kind = event.ErrorContent // an LMTP reply to the content, which no probe gets
		}
		if u := w.job.Upstreams; u != nil && u.Rejected {
			r.OtherNodeReply = v.Reply
		}
	}
	s.Judge(ctx, w.conn, &t)
	if t.Recovering {
		w.o.Failures.Announce(a.Host)
	}
	a.breakerResults = t.Results
	for i := range t.Results {
		r := &t.Results[i]
		v := &x.verdicts[i]
		v.RetrySoon = v.RetrySoon && r.Class.IsDestinationLimit()
		v.Reply = r.Reply
		v.Class = r.Class
		if r.MustWait {
			v.Outcome = outcome.Deferred
			v.HopRefused = true
		}
		if r.Pause > 0 {
			v.WaitUntil = a.leader.Now().Add(r.Pause)
		}
		x.partial = x.partial || r.Partial
		x.doubtful = x.doubtful || r.Doubtful
	}
}

// matchesPattern reports whether the administrator has declared the reply of v to be throttling.
func matchesPattern(s *site.Site, v *outcome.Verdict) bool {
	pattern, _ := s.MatchPattern(v.Reply)
	return pattern != nil
}

// declinesHelp reports whether a helper must spare the next hop its attempt. If so, t has the replies to report.
func declinesHelp(a *Attempt, t *breaker.Transaction) bool {
	for i := range t.Results {
		r := &t.Results[i]
		r.Reply = a.session.Task.Refused[r.N]
		if r.Reply.Code == 0 {
			return false
		}
		r.Reply.Text = event.RemarkNotTried
		r.MustWait = r.Reply.Permanent()
	}
	return a.site.Breaker().ShouldDeclineHelp(t)
}

// deferIfWithheld defers a job without an attempt, and reports whether it did. That happens if its sender has met a
// limit of the next hop, or if a helper is in the same outage as the leader.
func (w *worker) deferIfWithheld(ctx context.Context, a *Attempt, j *activequeue.Job) bool {
	s := a.site
	if !s.UsesBreaker() || !s.Breaker().IsActive() {
		return false
	}
	t := w.describeTransaction(a)
	if a.session != nil {
		a.withheld = declinesHelp(a, &t)
	} else {
		a.withheld = j.Upstreams == nil && !a.leader.WasRetried(j.ID) && s.Breaker().ShouldWithhold(&t)
	}
	if !a.withheld {
		return false
	}
	verdicts := make([]outcome.Verdict, len(t.Results))
	for i, r := range t.Results {
		verdicts[i] = outcome.Verdict{Recipient: r.N, Outcome: outcome.Deferred, Kind: r.Kind, Reply: r.Reply, Class: r.Class, HopRefused: r.MustWait}
	}
	a.Host = t.Host
	a.stage = delegation.Transaction
	a.traceOutcome(ctx, verdicts)
	next := failover.Defer
	if j.Upstreams != nil {
		next = failover.OtherUpstream
	}
	w.awaitRecorded(w.recordAsync(a, j, verdicts, next))
	return true
}
