package worker

import (
	"time"

	"quorumta/delivery/outcome"
	"quorumta/internal/goroutine"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// isFallback reports whether the attempt is for a message in this node's fallback queue.
func (a *Attempt) isFallback() bool { return a.session != nil && a.session.Fallback != nil }

// claimFallback is the fencing check of such an attempt. It also makes the claim, so that a failure before the final
// dot writes nothing.
func (a *Attempt) claimFallback() error {
	suspensions := a.pool.o.Suspensions
	if suspensions.IsSuspended(a.site) || len(suspensions.Unsuspended(a.Message, a.recipients)) < len(a.recipients) {
		return leader.ErrStale
	}
	return a.session.Fallback.Claim(a.recipients)
}

// recordFallback passes the verdicts to the fallback queue. Only the cluster fails or expires a recipient.
func (a *Attempt) recordFallback(verdicts []outcome.Verdict) {
	p := a.pool
	id := a.Message.Accepted.ID
	defer func() { _ = goroutine.ReportPanic(p.o.Log, "recording the outcome of "+string(id), recover()) }()
	rules := p.rules.Load()
	a.Duration = p.o.Now().Sub(a.startedAt)
	a.recordFailures(verdicts, rules.Retry)
	var delivered []outcome.Verdict
	var unsent, rejected []uint32
	var pause time.Duration
	now := a.leader.Now()
	unanswered := &event.Deferred{}
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Deferred && v.Transmitted && !v.RetrySoon && !a.site.IsLocalMailbox() && v.Class.Meaning != "greylisted" {
			pause = outcome.DefaultRepeatDelay
		}
		if v.Outcome == outcome.Failed {
			rejected = append(rejected, v.Recipient)
			v.Outcome = outcome.Deferred
		}
		switch v.Outcome {
		case outcome.Delivered:
			delivered = append(delivered, *v)
		case outcome.Deferred, outcome.Returned:
			unsent = append(unsent, v.Recipient)
		}
		if v.IsUnanswered() {
			unanswered.Recipients = append(unanswered.Recipients, v.Recipient)
			unanswered.Attempt = event.Attempt{Node: a.By.Node, Router: a.Router, Transport: a.Transport, Host: a.Host, IP: a.IP, Reply: v.Reply}
			unanswered.Error = v.Kind
			unanswered.Due = rules.EarliestRetry(&a.Attempt, v, now)
		}
	}
	groups, _ := rules.Events(&a.Attempt, 0, delivered, now) // only a bounce can fail
	if len(unanswered.Recipients) > 0 {
		groups = append(groups, outcome.EventGroup{Events: []event.Event{unanswered}})
	}
	for _, g := range groups {
		if err := a.session.Fallback.Record(g.Events, g.DSN); err != nil {
			p.o.Log.ErrorContext(p.o.RecordCtx, "failed to record a delivery in the fallback queue; it stays in doubt", "id", id, "error", err)
		}
	}
	a.session.Fallback.Finish(recipientsOf(verdicts), unsent, rejected, pause)
	a.logOutcome(verdicts, now)
}
