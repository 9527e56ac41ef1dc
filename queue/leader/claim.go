package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Reasons why a claim or a final dot is refused.
var (
	// ErrStale means that the attempt was superseded or the recipient has completed. The final dot must not be
	// sent.
	ErrStale = errors.New("this delivery attempt is obsolete: the message's state changed after the attempt began")
	// ErrLeadershipLost means that this node no longer leads the shard in that term. The final dot must not be
	// sent.
	ErrLeadershipLost = errors.New("this node is no longer the shard's leader")
)

// Claim is the exclusive right to make one delivery attempt for some recipients of a message.
type Claim struct {
	ID         mail.MessageID
	Number     uint32
	Recipients []uint32
}

// Key returns the attempt's key in the process's attempt table.
func (c Claim) Key() AttemptKey { return AttemptKey{ID: c.ID, Number: c.Number} }

// Claim claims recipients of a message as BeginClaim does, and waits until the claim is committed.
func (l *Leader) Claim(ctx context.Context, id mail.MessageID, recipients []uint32) (Claim, error) {
	c, err := l.BeginClaim(id, recipients, event.Delegation{})
	if err != nil {
		return Claim{}, err
	}
	return c.Wait(ctx, 0)
}

// BeginClaim proposes a claim on recipients of a message without waiting for the commit. The caller must call Wait
// before the final dot. BeginClaim returns ErrStale if a recipient is not pending or the message is held, and
// ErrLeadershipLost if this node no longer leads the shard.
// d is zero unless another node makes the attempt; the claim is still this process's own.
func (l *Leader) BeginClaim(id mail.MessageID, recipients []uint32, d event.Delegation) (*PendingClaim, error) {
	if !l.hasLease() {
		return nil, ErrLeadershipLost
	}
	if l.withheld(id) {
		return nil, ErrStale
	}
	return l.startClaim(id, recipients, d)
}

// PendingClaim is a proposed claim. Its exported methods are not safe for concurrent use.
type PendingClaim struct {
	claim Claim
	// decided is set by whichever happens first: the caller gives up, or is granted the attempt.
	decided atomic.Bool
	settled chan batch.Verdict
	// settledAt is the time of the verdict in Unix nanoseconds, or 0 before it.
	settledAt atomic.Int64
	// more is true if other recipients of the message are pending.
	more bool
	// known is true once err holds the result of Wait.
	known bool
	err   error
}

// Wait blocks until the claim is committed, ctx ends or limit passes (0 means no limit). On success a quorum
// has the claim on stable storage and this node has applied it. It can also return the errors of BeginClaim. If the
// caller gives up, the recipients are returned to the queue as soon as the claim commits. Later calls return
// the same result.
func (c *PendingClaim) Wait(ctx context.Context, limit time.Duration) (Claim, error) {
	if !c.known {
		c.err = c.awaitVerdict(ctx, limit)
		c.known = true
	}
	if c.err != nil {
		return Claim{}, c.err
	}
	return c.claim, nil
}

// SettledAt returns when the claim was committed or refused, which may be long before Wait is called. It
// returns the zero time if that has not happened.
func (c *PendingClaim) SettledAt() time.Time {
	if at := c.settledAt.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

// awaitVerdict waits for the claim's verdict, or abandons the claim when ctx ends or limit passes.
func (c *PendingClaim) awaitVerdict(ctx context.Context, limit time.Duration) error {
	select {
	case v := <-c.settled:
		return claimError(v)
	default:
	}
	var late <-chan time.Time
	if limit > 0 {
		timer := time.NewTimer(limit)
		defer timer.Stop()
		late = timer.C
	}
	cause := context.DeadlineExceeded
	select {
	case v := <-c.settled:
		return claimError(v)
	case <-ctx.Done():
		cause = ctx.Err()
	case <-late:
	}
	if c.decided.CompareAndSwap(false, true) {
		return fmt.Errorf("cannot start delivering %s: the queue could not record the attempt: %w", c.claim.ID, cause)
	}
	return claimError(<-c.settled)
}

// claimError converts the verdict on a claim to nil, ErrStale or ErrLeadershipLost.
func claimError(v batch.Verdict) error {
	switch {
	case v.Err == nil && v.Result == state.Applied:
		return nil
	case v.Err == nil && v.Result != state.WrongTerm:
		return ErrStale
	case v.Err == nil:
		return ErrLeadershipLost
	}
	return fmt.Errorf("%w: %w", ErrLeadershipLost, v.Err)
}

// startClaim numbers a claim and passes it to the log writer, which calls finishClaim with the verdict.
func (l *Leader) startClaim(id mail.MessageID, recipients []uint32, d event.Delegation) (*PendingClaim, error) {
	c := &PendingClaim{settled: make(chan batch.Verdict, 1)}
	c.claim = Claim{ID: id, Recipients: slices.Clone(recipients)}
	free := func() (f state.Claimable, ok bool) {
		l.view(func(r state.Reader) { f, ok = state.LoadClaimable(r, id, recipients) })
		return f, ok
	}
	entered, err := l.overlay.enter(id, recipients, free, func(f state.Claimable, number uint32) error {
		c.claim.Number = number
		c.more = f.More
		claimed := &event.Claimed{Number: number, Recipients: c.claim.Recipients, By: l.opt.Self, Delegation: d}
		return l.log.Enqueue(batch.PendingGroup{
			Group:   event.Downgrade(l.opt.Level(), event.Group{ID: id, Events: []event.Event{claimed}}),
			Settled: func(v batch.Verdict) { l.finishClaim(c, v) },
		})
	})
	switch {
	case err != nil:
		return nil, claimError(batch.Verdict{Err: err})
	case !entered:
		return nil, ErrStale
	}
	return c, nil
}

// finishClaim handles the verdict on a claim: it registers the attempt, or returns the claim if the caller has
// given up.
func (l *Leader) finishClaim(c *PendingClaim, v batch.Verdict) {
	applied := v.Err == nil && v.Result == state.Applied
	wanted := applied && c.decided.CompareAndSwap(false, true)
	if wanted {
		l.opt.Attempts.Begin(c.claim.Key(), c.claim.Recipients)
	}
	l.overlay.leave(c.claim.ID, c.claim.Recipients)
	if applied {
		l.opt.Counters.Claims.Add(l.ctx, 1)
	}
	if applied && !wanted {
		l.returnClaim(c.claim, "its claimant went away")
	}
	if !applied || c.more {
		l.Wake() // the message is visible in the due index again
	}
	c.settledAt.Store(time.Now().UnixNano())
	c.settled <- v
}

// returnClaim proposes to make the recipients of an unused claim pending again.
func (l *Leader) returnClaim(c Claim, cause string) {
	returned := &event.Returned{Number: c.Number, Recipients: c.Recipients, Why: cause}
	l.log.Add(event.Group{ID: c.ID, Events: []event.Event{returned}}, func(batch.Verdict) {})
}

// MaySend is the fencing check immediately before the final dot. It returns nil if the claim is current for
// all its recipients, the message is not held, its client was not told to retry, and the lease is valid. From
// then on this process tells any new leader that the dot may have been sent. Otherwise it returns ErrStale or
// ErrLeadershipLost. If the server rejected some recipients, pass only the others.
func (l *Leader) MaySend(c Claim) error {
	if l.opt.Unsettled.Has(c.ID) || !l.claimIsCurrent(c) {
		return ErrStale
	}
	if !l.opt.Attempts.Send(c.Key()) {
		return ErrStale
	}
	// The lease is checked last. A new leader that asked this process before Send was told
	// "not sent", and the attempt is revoked; one that asks later is told "sent".
	if !l.hasLease() {
		l.opt.Attempts.UndoSend(c.Key())
		return ErrLeadershipLost
	}
	return nil
}

// claimIsCurrent reports whether, in the latest state, the claim is the current attempt of all its recipients
// and the message is neither held nor suspended.
func (l *Leader) claimIsCurrent(c Claim) bool {
	v := l.opt.View(l.shard)
	defer v.Close()
	return len(c.Recipients) > 0 && state.IsCurrentAttempt(v, c.ID, c.Number, c.Recipients)
}
