package worker

import (
	"context"
	"slices"

	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/queue/event"
)

// beginHistory empties the worker's history for a new attempt, and keeps its memory.
func (w *worker) beginHistory(a *Attempt, upstreams bool) {
	w.history = failover.History{Tries: w.history.Tries[:0], HasUpstreams: upstreams}
	switch r := &a.Message.Recipients[a.recipients[0]]; {
	case isInDoubt(r):
		w.history.InDoubtAttempts = int(r.InDoubtCount)
	case r.Error == event.ErrorContent && r.Reply.Transient() && !a.site.Classify(r.Error, r.Reply).Action.SkipsOtherHosts():
		w.history.ContentDeferrals = int(r.Tries)
	}
}

// nextStep adds a transaction to the history and returns the next step.
func (w *worker) nextStep(t failover.Try) failover.Step {
	if t.Deferred+t.Rejected > 0 {
		w.history.Addresses = w.destQueue.Site.Addresses()
	}
	w.history.Tries = append(w.history.Tries, t)
	return failover.Next(&w.history)
}

// finalStep returns the last step of an attempt that cannot open another session.
func (w *worker) finalStep() failover.Step {
	w.history.Halted = true
	return failover.Next(&w.history)
}

// openSession connects to one of the addresses that step allows, or to any if step is zero.
func (w *worker) openSession(ctx context.Context, a *Attempt, step failover.Step) *site.Failure {
	w.history.Age = a.leader.Now().Sub(a.Message.At)
	w.history.Urgent = a.leader.WasRetried(a.Message.Accepted.ID)
	// A retry gets the full timeouts, in case all nodes need them.
	w.history.Delegable = a.Message.Recipients[a.recipients[0]].Tries == 0 && w.canDelegate(a)
	if upstreams := w.job.Upstreams; upstreams != nil && slices.ContainsFunc(upstreams.Sites, w.isOtherSilentSite) {
		w.history.TimedOut = true
	}
	w.dialedAt = w.o.Now()
	conn, failure := w.destQueue.Site.ConnectNext(ctx, a.policy, &w.history, step)
	if failure != nil {
		return failure
	}
	w.o.Meters.CountConnection(true)
	w.conn = conn
	w.sentOnConn = 0
	a.singleUse = a.singleUse || site.TryOn(conn).Level == failover.Plaintext
	return nil
}

// isOtherSilentSite reports whether s is another destination, whose last connection has timed out.
func (w *worker) isOtherSilentSite(s *site.Site) bool {
	cause, failing := s.Failing()
	return s != w.destQueue.Site && failing && cause.Kind == event.ErrorConnectTimeout
}

// tryOtherAddress connects to another address for the recipients that x deferred, and records the outcome of
// the others. It returns false if that is not possible, in which case the verdicts stand.
func (w *worker) tryOtherAddress(ctx context.Context, a *Attempt, x *transaction, step failover.Step) bool {
	var rest []uint32
	var deferred, done []outcome.Verdict
	for _, v := range x.verdicts {
		if v.Outcome == outcome.Deferred && a.mayTransmit(v.Recipient) {
			rest = append(rest, v.Recipient)
			deferred = append(deferred, v)
		} else {
			done = append(done, v)
		}
	}
	if len(rest) == 0 || w.workCtx.Err() != nil || a.awaitClaim() != nil || !w.destQueue.Site.AwaitRate(ctx, len(rest), w.o.IdleTimeout) {
		return false
	}
	if x.result.AnyDelivered() {
		w.destQueue.Site.RecordSuccess()
	}
	from, _ := site.HostOf(w.conn)
	w.disconnect() // close first, because the limit may be one connection
	if w.openSession(ctx, a, step) != nil {
		w.destQueue.Site.ReleaseRate(len(rest))
		return false
	}
	// A limit that applies to one address family must not pause the destination while the other one works.
	w.observeReplies(slices.DeleteFunc(deferred, func(v outcome.Verdict) bool { return v.Class.Action.SkipsOtherHosts() && affectsSite(v.Class) }))
	sessionClosed := x.err != nil && !x.try.Class.Scope.IsNarrow()
	if x.try.Fault != failover.Dropped && (sessionClosed || affectsSite(x.try.SiteWideClass)) {
		w.destQueue.Site.Avoid(from)
	}
	if len(done) > 0 {
		w.recordPart(a, done)
	}
	a.recipients = rest
	a.claim.Recipients = rest
	to, _ := site.HostOf(w.conn)
	// A session with a host of another preference is not reused if the first host had accepted MAIL and kept its
	// session open.
	a.singleUse = a.singleUse || (to.Group != from.Group && !sessionClosed && x.result.Mail.Code < 400)
	return true
}

// recordPart records, in the background, the outcome of the recipients that do not move on to the next host.
func (w *worker) recordPart(a *Attempt, verdicts []outcome.Verdict) {
	own := *a
	own.recipients = nil
	for i := range verdicts {
		own.recipients = append(own.recipients, verdicts[i].Recipient)
		a.hasReturned = a.hasReturned || verdicts[i].Outcome == outcome.Returned
	}
	a.decidedEarlier += len(verdicts)
	w.observeReplies(verdicts)
	ticket := w.planDelegation(&own, verdicts)
	job := *w.job
	job.Round = a.round
	done := make(chan struct{})
	a.parts = append(a.parts, done)
	w.o.Recorders.Go(func() {
		defer close(done)
		own.Record(verdicts)
		if ticket != nil {
			w.Delegate(job, ticket)
		}
	})
}
