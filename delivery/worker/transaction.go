package worker

import (
	"context"
	"errors"
	"slices"

	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// transaction is the result of offering a message to one address.
type transaction struct {
	result transport.Result
	// err ended the session, and failure classifies it.
	err      error
	failure  site.Failure
	verdicts []outcome.Verdict
	// widest is the deferral that affects the most mail, or zero.
	widest outcome.Verdict
	// try is the summary from which the next step is decided.
	try failover.Try
	// partial is set if a configured hop accepts other mail amid such failures. doubtful is set if it may have
	// rejected the mail on purpose, which its other hosts then must not receive.
	partial, doubtful bool
}

// transact sends the message over the worker's connection and evaluates the replies. reused says whether the
// connection was opened for an earlier message.
func (w *worker) transact(ctx context.Context, a *Attempt, reused bool) (x transaction) {
	s := w.destQueue.Site
	maxOpen := s.TrackMaxOpen()
	began := w.o.Now()
	done := s.WatchTransaction()
	x.result, x.err = w.send(ctx, a)
	done(x.result.AnyDelivered())
	w.recordProgress(a, &x, began)
	if x.err != nil {
		x.failure = site.SessionFailure(w.conn.Peer(), x.err)
	}
	cause := outcome.Cause{Kind: x.failure.Kind, Reply: x.failure.Reply}
	if isLocalError(x.err) && !x.result.DotSent {
		cause = localCause(x.err)
	}
	x.verdicts = outcome.JudgeTransaction(a.recipients, x.result, x.err, cause, s.Classify)
	a.countTransmissions(x.verdicts)
	if e, ok := errors.AsType[*transport.Error](x.err); ok && e.Unacknowledged && (a.session != nil || w.canDelegate(a)) {
		for i := range x.verdicts {
			v := &x.verdicts[i]
			v.Unacknowledged = v.Outcome == outcome.InDoubt && a.Message.Recipients[v.Recipient].InDoubtCount == 0
		}
	}
	mailboxAtFault := x.err != nil && x.blameMailbox(s)
	if a.unsent {
		w.attributeToNode(a, x.verdicts)
	}
	a.repliesAfterContent = x.result.Finals != nil
	w.applyBreaker(ctx, a, &x, began)
	var allDeferred bool
	x.widest, allDeferred = widestDeferral(x.verdicts)
	x.try = site.TryOn(w.conn)
	x.try.Class = x.widest.Class
	x.try.Transaction = summarize(s, x.verdicts)
	x.try.MatchesPattern = x.try.MatchesPattern || x.doubtful
	x.try.DotSent = x.result.DotSent
	x.try.Reused = reused
	x.try.DeliveredBefore = w.sentOnConn > 0
	x.try.OpenConnections = maxOpen()
	switch {
	case a.unsent || isLocalError(x.err):
		x.try.Fault = failover.Local
	case mailboxAtFault || (allDeferred && x.widest.Class.Action.SkipsOtherHosts()): // not a failure of this host
	case x.err != nil && blamesHost(s.Classify(cause.Kind, cause.Reply)):
		x.try.Fault = failover.Dropped
	}
	return x
}

// blameMailbox reports whether the session ended with a 421 reply to RCPT that is about that mailbox. If so, it
// corrects the verdicts: the reply defers only its recipient, and those that it interrupted are due at once.
func (x *transaction) blameMailbox(s *site.Site) bool {
	at := slices.IndexFunc(x.result.Rcpts, func(r mail.Reply) bool { return r.Code == 421 })
	if at < 0 || x.verdicts[at].Reply != x.result.Rcpts[at] {
		return false
	}
	reply := x.result.Rcpts[at]
	class := s.Classify(event.ErrorRecipient, reply)
	if !class.RejectsRecipient() {
		return false
	}
	for i := range x.verdicts {
		switch v := &x.verdicts[i]; {
		case i == at:
			*v = outcome.Verdict{Recipient: v.Recipient, Outcome: outcome.Deferred, Kind: event.ErrorRecipient, Reply: reply}
			v.Class = class
		case v.Reply == reply:
			*v = outcome.Verdict{
				Recipient: v.Recipient, Outcome: outcome.Returned, Reply: mail.Reply{Text: "the host closed the session because of another recipient"},
			}
		}
	}
	return true
}

// summarize counts the verdicts of a transaction with the destination s.
func summarize(s *site.Site, verdicts []outcome.Verdict) failover.Transaction {
	t := failover.Transaction{Recipients: len(verdicts)}
	for i := range verdicts {
		switch v := &verdicts[i]; v.Outcome {
		case outcome.InDoubt:
			t.InDoubt = true
		case outcome.Failed:
			t.Rejected++
			if v.Class.RejectsRecipient() {
				t.BadMailboxes++
			}
		case outcome.Deferred:
			t.Deferred++
			if matchesPattern(s, v) {
				t.MatchesPattern = true
			}
			if v.Class.Action.SkipsOtherHosts() && !affectsSite(t.SiteWideClass) {
				t.SiteWideClass = v.Class
			}
		}
	}
	return t
}

// applyStep defers the rejected recipients whose rejection step does not consider final, and marks deferrals for
// an early retry if it says so.
func applyStep(step failover.Step, verdicts []outcome.Verdict) {
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Failed && !step.Final.Covers(v.Class) {
			v.Outcome = outcome.Deferred
		}
		if step.RetrySoon && v.Outcome == outcome.Deferred {
			v.RetrySoon = v.RetrySoon || !v.Transmitted
			v.RetryElsewhere = v.Transmitted
		}
	}
}
