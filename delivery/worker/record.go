package worker

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
)

// Record commits the verdicts and waits for the commit. It returns the time at which a recipient is next due,
// or the zero time if none is.
func (a *Attempt) Record(verdicts []outcome.Verdict) (nextDue time.Time) {
	if a.isFallback() {
		a.recordFallback(verdicts)
		return time.Time{}
	}
	if a.session != nil {
		a.reportToLeader(verdicts)
		return time.Time{}
	}
	log := a.pool.o.Log
	id := a.Message.Accepted.ID
	defer func() {
		if err := goroutine.ReportPanic(log, "recording the outcome of "+string(id), recover()); err != nil {
			nextDue = a.leader.Now().Add(outcome.InternalErrorDelay)
			a.recordInDoubt(nextDue)
			a.hold(outcome.Holder, err.Error()) // the message may have been delivered
		}
	}()
	if err := a.awaitClaim(); err != nil {
		// Another attempt owns the recipients, or the claim's outcome is unknown and the leader will resolve
		// it.
		log.DebugContext(a.pool.o.RecordCtx, "claim refused", "id", id, "error", err)
		return a.leader.Now().Add(time.Second)
	}
	a.traceUntried(verdicts)
	now := a.leader.Now()
	rules := a.pool.rules.Load()
	a.Duration = a.pool.o.Now().Sub(a.startedAt)
	a.recordFailures(verdicts, rules.Retry)
	a.returnIfInconclusive(verdicts)
	a.FailingSince = a.firstFailure(rules.Retry)
	a.Pause = a.pool.stalls.pause(&a.Attempt, verdicts)
	nextDue = rules.Schedule(&a.Attempt, verdicts, now)
	a.recordNextTry(verdicts, rules.Retry)
	all, err := rules.Events(&a.Attempt, a.claim.Number, verdicts, now)
	if err != nil {
		log.ErrorContext(a.pool.o.RecordCtx, "failed to build a DSN; the recipients stay in the queue", "id", id, "error", err)
	}
	for _, events := range all {
		if err := a.Resolve(events); err != nil {
			log.ErrorContext(a.pool.o.RecordCtx, "failed to record the delivery outcome; the shard leader will resolve the attempt", "id", id, "error", err)
			return nextDue
		}
		if events.HoldReason != "" {
			a.hold(outcome.Freezer, events.HoldReason)
		}
	}
	for i := range verdicts {
		if v := &verdicts[i]; v.Outcome == outcome.Deferred && !v.Expired {
			a.pool.o.Dispatcher.OnDeferred(a.Message, v.Recipient, v.Kind, a.Host, v.WaitUntil.IsZero())
		}
	}
	deferred := slices.ContainsFunc(verdicts, func(v outcome.Verdict) bool { return v.Outcome == outcome.Deferred })
	if deferred && !a.MX && a.By.Node != a.pool.o.Process.Node && a.pool.o.Delegation.OnDeferred != nil {
		a.pool.o.Delegation.OnDeferred(a.Message)
	}
	a.logOutcome(verdicts, now)
	if rules.OnResult != nil {
		a.reportResults(rules.OnResult, rules.Profiles, verdicts)
	}
	if a.damaged {
		// A damaged message must neither be sent nor bounced (PROTOCOL 13).
		log.ErrorContext(a.pool.o.RecordCtx, "stored content is damaged: the message is held; check the disk of this node, "+
			"then release the message", "id", id)
		a.hold(outcome.Holder, "stored content is damaged")
	}
	return nextDue
}

// returnIfInconclusive turns deferrals and failures into Returned verdicts if an operator has rerouted their recipients
// during the attempt, or if this node has lost the encryption key. The old route must neither bounce the message nor
// override the operator's retry, and a missing key must not expire it.
func (a *Attempt) returnIfInconclusive(verdicts []outcome.Verdict) {
	var inconclusive []uint32
	for _, v := range verdicts {
		if v.Outcome == outcome.Deferred || v.Outcome == outcome.Failed {
			inconclusive = append(inconclusive, v.Recipient)
		}
	}
	if len(inconclusive) == 0 {
		return
	}
	change := "the message's encryption key was removed"
	if !a.leader.LacksKey(&a.Message.Accepted) {
		change = rerouteChange
		inconclusive = a.leader.ReroutedRecipients(a.Message, inconclusive)
	}
	for i, v := range verdicts {
		if slices.Contains(inconclusive, v.Recipient) {
			verdicts[i] = returnedAfterChange(change, &v)
		}
	}
}

// rerouteChange is the change that an operator's reroute makes, for returnedAfterChange.
const rerouteChange = "the message was rerouted"

// returnedAfterChange returns the verdict that replaces v after a change has made it inconclusive.
func returnedAfterChange(change string, v *outcome.Verdict) outcome.Verdict {
	cause := mail.Reply{Text: change + " during the attempt, which ended with: " + v.Reply.String()}
	return outcome.Verdict{Recipient: v.Recipient, Outcome: outcome.Returned, Reply: cause}
}

// recordInDoubt marks the attempt as in doubt when no other outcome can be recorded. Otherwise its recipients
// would stay in flight until this process exits.
func (a *Attempt) recordInDoubt(due time.Time) {
	if a.claim.Number == 0 {
		return // nothing was claimed
	}
	inDoubt := &event.InDoubt{Number: a.claim.Number, Recipients: a.recipients, By: a.By, Term: a.Term, Due: due, Cause: event.DoubtInterrupted}
	id := a.Message.Accepted.ID
	if err := a.pool.o.Queue.CommitOutcome(a.pool.o.RecordCtx, queue.Outcome{ID: id, Events: []event.Event{inDoubt}}); err != nil {
		a.pool.o.Log.ErrorContext(a.pool.o.RecordCtx,
			"failed to record an in-doubt delivery; the shard leader will resolve the attempt", "id", id, "error", err)
	}
}

// releaseClaimAfterPanic resolves the claim of an attempt that panicked before it had an outcome.
func (p *Pool) releaseClaimAfterPanic(a *Attempt) {
	if a == nil || !a.proposed {
		return
	}
	kind := outcome.Returned
	if a.pendingClaim == nil {
		kind = outcome.InDoubt // the fencing check has run, so the dot may have been sent
	}
	cause := site.Failure{Kind: event.ErrorInternal, Reply: mail.Reply{Text: "internal error"}}
	p.o.Recorders.Go(func() { a.Record(uniformVerdicts(a.recipients, kind, cause)) })
}

// reportResults calls onResult for each recipient that was delivered or rejected and had not been rejected before. Host
// failures and replies about all of our mail are skipped, because they say nothing about the sender.
func (a *Attempt) reportResults(onResult func(context.Context, *policy.Input, bool), profiles *providers.Table, verdicts []outcome.Verdict) {
	for i := range verdicts {
		v := &verdicts[i]
		failed := (v.Outcome == outcome.Failed || v.Outcome == outcome.Deferred) && isRejectionKind(v.Kind) && v.Class.BlamesSubmitter()
		if v.Outcome == outcome.Deferred && profiles != nil && breaker.IsAnnotated(v.Reply) {
			failed = a.faultsSubmitter(profiles, v.Kind, a.Host, v.Reply)
		}
		stored := &a.Message.Recipients[v.Recipient]
		if (failed || v.Outcome == outcome.Delivered) && !a.faultsSubmitter(profiles, stored.Error, stored.Host, stored.ReplyWithRemark()) {
			onResult(a.pool.o.RecordCtx, recipient.PolicyVariables(a.Message, v.Recipient), failed)
		}
	}
}

// faultsSubmitter reports whether a stored reply counts as a failure in reportResults. While the hop rejects other mail
// too, only a reply that names the sender or the content does: all of that mail may be spam from one account. profiles
// may be nil.
func (a *Attempt) faultsSubmitter(profiles *providers.Table, kind event.ErrorKind, host string, stored mail.Reply) bool {
	if !isRejectionKind(kind) || profiles == nil {
		return isRejectionKind(kind)
	}
	from := providers.Source{Provider: profiles.ProviderOf(host).Name, Relay: !a.MX, Stage: site.StageOf(kind)}
	if a.egressSettings != nil && a.egressSettings.Login != nil {
		from.Login = a.egressSettings.Login.User
	}
	reply := breaker.WithoutAnnotation(stored)
	class := profiles.Classify(from, reply)
	if breaker.IsAnnotated(stored) && (class.RejectsRecipient() || breaker.Classify(kind, class, reply) != breaker.Rejection) {
		return false
	}
	return class.BlamesSubmitter()
}

// isRejectionKind reports whether errors of this kind concern a message or an address, as opposed to a host.
func isRejectionKind(kind event.ErrorKind) bool {
	class := retry.ClassOf(kind)
	return class == retry.Message || class == retry.Address
}

// DSNMergePeriod is the longest time a DSN waits to be merged with others about the same message.
const DSNMergePeriod = 10 * time.Second

// Resolve commits the events and the DSN in group. DSNs about the same message that are generated in the same
// DSNMergePeriod get the same due time, so that they can be merged.
func (a *Attempt) Resolve(group outcome.EventGroup) error {
	if _, expands := group.Events[0].(*event.Expanded); group.DSN != nil && (expands || len(a.Message.Recipients) > 1) {
		group.DSN.Due = a.Message.At.Add(max(0, a.leader.Now().Sub(a.Message.At)).Truncate(DSNMergePeriod))
	}
	ctx, end := a.startResolveSpan(a.pool.o.RecordCtx, group.DSN)
	err := a.pool.o.Queue.CommitOutcome(ctx, queue.Outcome{ID: a.Message.Accepted.ID, Events: group.Events, Report: group.DSN})
	end(err)
	return err
}

// hold puts the attempt's message on hold and logs any error.
func (a *Attempt) hold(by, cause string) {
	id := a.Message.Accepted.ID
	if err := a.pool.o.Queue.ApplyAction(a.pool.o.RecordCtx, queue.ActionHold, id, by, cause); err != nil {
		a.pool.o.Log.ErrorContext(a.pool.o.RecordCtx, "failed to hold the message", "id", id, "error", err)
	}
}
