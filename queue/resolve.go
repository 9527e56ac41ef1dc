package queue

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// untrustedClockDelay is the retry delay for a recipient that has expired according to an untrusted clock.
const untrustedClockDelay = 10 * time.Minute

// Outcome is the result of a delivery attempt, or a decision about recipients that were not tried.
type Outcome struct {
	ID mail.MessageID
	// Events are committed atomically. They are Delivered, Deferred, Failed, Returned, InDoubt, Expired and
	// Warned events, or a single Expanded. A Returned or InDoubt without a due time is due immediately.
	Events []event.Event
	// Report is the DSN that the events cause, or nil. The queue sets its ID, Submitter, Size, Digest and
	// Cause. Content is limited to event.MaxPartBytes bytes.
	Report *event.Accepted
}

// CommitOutcome commits an outcome through the shard's current leader, so a former leader can still report what it
// has learned. It retries until the outcome is committed, or rejected because the recipients have already
// completed; both return nil. It fails if ctx ends or the events are malformed, and with ErrTooNew if the
// format version does not allow them. It is safe for concurrent use.
func (q *Queue) CommitOutcome(ctx context.Context, outcome Outcome) error {
	g, err := q.outcomeGroup(outcome)
	if err != nil {
		return err
	}
	return q.proposeOutcome(ctx, outcome, g)
}

// CommitReplacement is CommitOutcome for an outcome whose Report replaces the message. It reports whether the replacement was
// committed, which is not the case if the message had already completed.
func (q *Queue) CommitReplacement(ctx context.Context, outcome Outcome) (bool, error) {
	g, err := q.outcomeGroup(outcome)
	if err != nil {
		return false, err
	}
	if err := q.proposeOutcome(ctx, outcome, g); err != nil {
		return false, err
	}
	_, _, err = q.Show(ctx, g.Events[len(g.Events)-1].(*event.Accepted).ID)
	if errors.Is(err, leader.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// proposeOutcome proposes an outcome's group until the result is definite. If the DSN's ID is in use, it
// generates another.
func (q *Queue) proposeOutcome(ctx context.Context, outcome Outcome, g event.Group) error {
	if len(g.Events) == 0 {
		return nil
	}
	if err := q.checkFormatVersion(g); err != nil {
		return fmt.Errorf("cannot record the outcome of the delivery attempt for %s: %w", g.ID, err)
	}
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		v := q.shards.Propose(ctx, g.ID.Shard(), q.linkReports(g))
		switch {
		case v.IsDefinite() && v.Result == state.Conflict && outcome.Report != nil:
			g.Events[len(g.Events)-1] = q.completeDSN(outcome) // with a new ID
			continue
		case v.IsDefinite() && v.Result == state.Malformed:
			q.markAttemptsLost(g)
			return fmt.Errorf("cannot record the delivery outcome of %s: it is inconsistent with the message's state in the queue", g.ID)
		case v.IsDefinite():
			q.endAttempts(g)
			if v.Result == state.UnknownMessage || v.Result == state.Stale {
				q.recordInterruption(ctx, g)
			}
			return nil
		case v.NotProposed() && q.checkShardExists(g.ID) != nil:
			// A shard is removed only when it is empty, so the message has completed.
			q.endAttempts(g)
			return nil
		}
		if !timeutil.Sleep(ctx, wait) {
			q.markAttemptsLost(g)
			return fmt.Errorf("cannot record the delivery outcome of %s: %w (last error: %v)", g.ID, ctx.Err(), v.Error())
		}
	}
}

// recordInterruption adds to the history that an attempt has ended without a delivery, after its outcome was rejected.
// If an operator has removed its recipients meanwhile, they otherwise count as possibly delivered. That is also the
// result if the proposal fails, so it is not repeated.
func (q *Queue) recordInterruption(ctx context.Context, g event.Group) {
	late := &event.Returned{Reason: "the attempt ended without a delivery", Late: true}
	for _, ev := range g.Events {
		if number, recipients := attemptOfEvent(ev); number > 0 && ev.Kind() != event.KindDelivered && ev.Kind() != event.KindInDoubt {
			late.Number = number
			late.Recipients = append(late.Recipients, recipients...)
		}
	}
	if late.Number == 0 {
		return
	}
	possible := true // also without a replica
	_ = q.shards.View(g.ID.Shard(), func(r state.Reader) { possible = mayBeInterrupted(r, g.ID, late) })
	if possible {
		q.shards.Propose(ctx, g.ID.Shard(), event.Group{ID: g.ID, Events: []event.Event{late}})
	}
}

// mayBeInterrupted reports whether an operator may have removed or bounced a recipient of a late return. Applying one
// reads the whole history, so the lost attempts of a mailing would otherwise stall its shard.
func mayBeInterrupted(r state.Reader, id mail.MessageID, late *event.Returned) bool {
	return slices.ContainsFunc(late.Recipients, func(n uint32) bool {
		p, queued := state.LoadProgress(r, id, n)
		lagging := p.InFlightAttempt() == late.Number // this replica has yet to learn what ended the attempt
		return !queued || lagging || p.Phase == state.Removed || p.Phase == state.Bounced
	})
}

// outcomeGroup converts an outcome to the event group that records it. It omits events that depend on the time if the
// clock is not trusted, applies Options.HoldInDoubt, and lets a delivery override an operator's removal.
func (q *Queue) outcomeGroup(outcome Outcome) (event.Group, error) {
	if !q.IsClockTrusted() {
		outcome = q.withoutTimedEvents(outcome)
	}
	g := event.Group{ID: outcome.ID}
	for _, ev := range outcome.Events {
		ev = withDoubtHeld(ev, q.o.HoldInDoubt)
		if d, ok := ev.(*event.Delivered); ok {
			prevailing := *d
			prevailing.OverridesRemoval = true
			ev = &prevailing
		}
		g.Events = append(g.Events, ev)
	}
	if outcome.Report != nil {
		if len(outcome.Report.Content) > event.MaxPartBytes {
			return g, fmt.Errorf("cannot record the delivery outcome of %s: its DSN is too large (%d bytes); the limit is %d",
				outcome.ID, len(outcome.Report.Content), event.MaxPartBytes)
		}
		g.Events = append(g.Events, q.completeDSN(outcome))
	}
	return g, nil
}

// withDoubtHeld applies Options.HoldInDoubt to an event, which it does not modify. The hold replaces the wait after a doubt,
// so that a release repeats it at once.
func withDoubtHeld(ev event.Event, hold bool) event.Event {
	if d, ok := ev.(*event.InDoubt); ok && hold {
		held := *d
		held.Hold = true
		return &held
	}
	if d, ok := ev.(*event.Deferred); ok && hold && d.Firm {
		return &event.Deferred{Recipients: d.Recipients, Attempt: d.Attempt, Error: d.Error}
	}
	return ev
}

// completeDSN returns a copy of the outcome's DSN with an ID on the same shard, and with its submitter, size,
// digest and cause set.
func (q *Queue) completeDSN(outcome Outcome) *event.Accepted {
	a := *outcome.Report
	a.ID = q.newMessageID(outcome.ID.Shard())
	a.Submitter = q.nextSubmitter()
	a.Size = int64(len(a.Content))
	a.Digest = event.Digest{Sum: sha256.Sum256(a.Content)}
	a.Cause = outcome.ID
	return &a
}

// withoutTimedEvents removes the decisions of an untrusted clock from an outcome (PROTOCOL 20). Expired
// recipients are deferred instead, and delay warnings are dropped. The DSN is dropped too. It may also cover
// failed recipients, so these are deferred as well: no recipient may fail without its DSN.
func (q *Queue) withoutTimedEvents(outcome Outcome) Outcome {
	timed := slices.ContainsFunc(outcome.Events, func(ev event.Event) bool {
		switch ev.(type) {
		case *event.Expired, *event.Warned:
			return true
		}
		return false
	})
	if !timed {
		return outcome
	}
	wait := func(recipients []uint32, a event.Attempt, kind event.ErrorKind) event.Event {
		return &event.Deferred{Recipients: recipients, Attempt: a, Error: kind, Due: q.clock.Now().Add(untrustedClockDelay)}
	}
	var events []event.Event
	for _, ev := range outcome.Events {
		switch ev := ev.(type) {
		case *event.Expired:
			events = append(events, wait(ev.Recipients, ev.Attempt, ev.Error))
		case *event.Failed:
			if outcome.Report == nil {
				events = append(events, ev) // no DSN is required
				continue
			}
			events = append(events, wait(ev.Recipients, ev.Attempt, ev.Error))
		case *event.Warned: // delay warnings are dropped
		default:
			events = append(events, ev)
		}
	}
	outcome.Events = events
	outcome.Report = nil
	return outcome
}

// endAttempts removes the recipients of a recorded outcome from the attempt table and updates the metrics.
func (q *Queue) endAttempts(g event.Group) {
	for _, ev := range g.Events {
		number, recipients := attemptOfEvent(ev)
		if number > 0 {
			q.attempts.End(leader.AttemptKey{ID: g.ID, Number: number}, recipients)
		}
		q.meters.count(ev)
	}
}

// markAttemptsLost records that this process will never report these outcomes, so that it can tell a new
// leader.
func (q *Queue) markAttemptsLost(g event.Group) {
	for _, ev := range g.Events {
		if number, _ := attemptOfEvent(ev); number > 0 {
			q.attempts.MarkLost(leader.AttemptKey{ID: g.ID, Number: number})
		}
	}
}

// attemptOfEvent returns the attempt number and the recipients of an outcome event. The number is 0 if the
// event belongs to no attempt.
func attemptOfEvent(ev event.Event) (uint32, []uint32) {
	switch ev := ev.(type) {
	case *event.Delivered:
		return ev.Attempt.Number, ev.Recipients
	case *event.Deferred:
		return ev.Attempt.Number, ev.Recipients
	case *event.Failed:
		return ev.Attempt.Number, ev.Recipients
	case *event.Expired:
		return ev.Attempt.Number, ev.Recipients
	case *event.Returned:
		return ev.Number, ev.Recipients
	case *event.InDoubt:
		return ev.Number, ev.Recipients
	}
	return 0, nil
}
