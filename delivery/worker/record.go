package worker

import (
	"context"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/delivery/thaw"
	"quorumta/internal/policy"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// Record puts the verdicts of an attempt, or of recipients that were not tried,
// on record, and waits for that. It returns when one of the recipients is due
// again; the zero time if none is.
func (a *Attempt) Record(verdicts []outcome.Verdict) (again time.Time) {
	log, id := a.pool.o.Log, a.Message.Accepted.ID
	defer func() {
		if err := panics.Caught(log, "recording the outcome of "+string(id), recover()); err != nil {
			again = a.office.Now().Add(outcome.RestAfterFault)
			a.doubt(again)
			a.hold(thaw.Holder, err.Error()) // it may have been delivered
		}
	}()
	if err := a.awaitClaim(); err != nil {
		// Somebody else has the recipients, or nobody knows, and the leader settles it.
		log.DebugContext(a.pool.o.Records, "claim refused", "id", id, "error", err)
		return a.office.Now().Add(time.Second)
	}
	now, rules := a.office.Now(), a.pool.rules.Load()
	a.Took = a.pool.o.Now().Sub(a.began)
	a.rememberFailures(verdicts, rules.Retry)
	a.Since = a.firstFailure(rules.Retry)
	a.Pause = a.pool.stalls.pause(&a.Attempt, verdicts)
	again = rules.Schedule(&a.Attempt, verdicts, now)
	a.rememberNextTry(verdicts)
	all, err := rules.Settle(&a.Attempt, a.claim.Number, verdicts, now)
	if err != nil {
		log.ErrorContext(a.pool.o.Records, "failed to build a DSN; the recipients stay in the queue", "id", id, "error", err)
	}
	for _, facts := range all {
		if err := a.Resolve(facts); err != nil {
			log.ErrorContext(a.pool.o.Records, "failed to record the delivery outcome; the shard leader will resolve the attempt", "id", id, "error", err)
			return again
		}
		if facts.Hold != "" {
			a.hold(thaw.Freezer, facts.Hold)
		}
	}
	for i := range verdicts {
		if v := &verdicts[i]; v.What == outcome.Deferred && !v.Expired {
			a.pool.o.Dispatcher.PutOff(a.Message, v.Recipient, v.Kind, a.Host, v.Wait.IsZero())
		}
	}
	a.logOutcome(verdicts, now)
	if rules.Tried != nil {
		a.reportTried(rules.Tried, verdicts)
	}
	if a.damaged {
		// It must neither go out nor bounce (PROTOCOL 13).
		log.ErrorContext(a.pool.o.Records, "stored content is damaged: the message is held; check the disk of this node, "+
			"then release the message", "id", id)
		a.hold(thaw.Holder, "stored content is damaged")
	}
	return again
}

// doubt puts an attempt on record of which nothing else can be. Without that its recipients were in
// flight for as long as this process runs.
func (a *Attempt) doubt(due time.Time) {
	if a.claim.Number == 0 {
		return // nobody was tried
	}
	doubted := &event.Doubted{Number: a.claim.Number, Recipients: a.recipients, By: a.By, Term: a.Term, Due: due}
	id := a.Message.Accepted.ID
	if err := a.pool.o.Queue.Resolve(a.pool.o.Records, queue.Outcome{ID: id, Events: []event.Event{doubted}}); err != nil {
		a.pool.o.Log.ErrorContext(a.pool.o.Records, "failed to record an in-doubt delivery; the shard leader will resolve the attempt", "id", id, "error", err)
	}
}

// endClaim ends the claim of an attempt that the program has failed on before there was an outcome.
func (p *Pool) endClaim(a *Attempt) {
	if a == nil || !a.begun {
		return
	}
	what := outcome.Returned
	if a.claiming == nil {
		what = outcome.Doubted // the last look has been taken
	}
	why := site.Failure{Kind: event.ErrorInternal, Reply: mail.Reply{Text: "internal error"}}
	p.o.Recorders.Go(func() { a.Record(sameVerdict(a.recipients, what, why)) })
}

// reportTried tells of recipients that were taken or refused for the first time. That a host is away says
// nothing of who sends there.
func (a *Attempt) reportTried(tried func(context.Context, *policy.Facts, bool), verdicts []outcome.Verdict) {
	refused := func(kind event.ErrorKind) bool {
		class := retry.ClassOf(kind)
		return class == retry.Message || class == retry.Address
	}
	for i := range verdicts {
		v := &verdicts[i]
		failed := (v.What == outcome.Failed || v.What == outcome.Deferred) && refused(v.Kind)
		if (failed || v.What == outcome.Delivered) && !refused(a.Message.Recipients[v.Recipient].Error) {
			tried(a.pool.o.Records, recipient.Facts(a.Message, v.Recipient), failed)
		}
	}
}

// ReportWait is how long a report waits at most for others on the same message, which go
// out with it.
const ReportWait = 10 * time.Second

// Resolve records facts. Their report waits for others on the same message: all that
// are made within ReportWait are due at the same time.
func (a *Attempt) Resolve(f outcome.Facts) error {
	if _, expands := f.Events[0].(*event.Expanded); f.Report != nil && (expands || len(a.Message.Recipients) > 1) {
		f.Report.Due = a.Message.At.Add(max(0, a.office.Now().Sub(a.Message.At)).Truncate(ReportWait))
	}
	ctx, end := a.recording(a.pool.o.Records, f.Report)
	err := a.pool.o.Queue.Resolve(ctx, queue.Outcome{ID: a.Message.Accepted.ID, Events: f.Events, Report: f.Report})
	end(err)
	return err
}

// hold keeps the attempt's message from being tried.
func (a *Attempt) hold(by, why string) {
	id := a.Message.Accepted.ID
	if err := a.pool.o.Queue.Operate(a.pool.o.Records, queue.ActHold, id, by, why); err != nil {
		a.pool.o.Log.ErrorContext(a.pool.o.Records, "failed to hold the message", "id", id, "error", err)
	}
}
