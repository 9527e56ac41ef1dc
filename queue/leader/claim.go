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
	c, err := l.BeginClaim(id, recipients, ClaimOptions{})
	if err != nil {
		return Claim{}, err
	}
	return c.Wait(ctx, 0)
}

// ClaimOptions describes an attempt that differs from the usual.
type ClaimOptions struct {
	// Delegation is set if another node makes the attempt; the claim is still this process's own.
	Delegation event.Delegation
	// SecondTry marks the one try at a different host, which need not wait for Recipient.NotBefore (PROTOCOL 79).
	SecondTry bool
}

// BeginClaim proposes a claim on recipients of a message without waiting for the commit. The caller must call Wait
// before the final dot. BeginClaim returns ErrStale if a recipient is not pending or must not be transmitted yet, or the
// message is held, and ErrLeadershipLost if this node no longer leads the shard.
func (l *Leader) BeginClaim(id mail.MessageID, recipients []uint32, o ClaimOptions) (*PendingClaim, error) {
	if !l.hasLease() {
		return nil, ErrLeadershipLost
	}
	if l.isWithheld(id) {
		return nil, ErrStale
	}
	return l.startClaim(id, recipients, o)
}

// PendingClaim is a proposed claim. Its exported methods are not safe for concurrent use.
type PendingClaim struct {
	claim Claim
	// decided is set by whichever happens first: the caller gives up, or is granted the attempt.
	decided   atomic.Bool
	verdictCh chan batch.Verdict
	// verdictAtNanos is the time of the verdict in Unix nanoseconds, or 0 before it.
	verdictAtNanos atomic.Int64
	// leavesPendingRecipients is true if the message has pending recipients that the claim does not cover.
	leavesPendingRecipients bool
	// hasResult is true once err holds the result of Wait.
	hasResult bool
	err       error
}

// Wait blocks until the claim is committed, ctx ends or timeout passes (0 means no limit). On success a quorum
// has the claim on stable storage and this node has applied it. It can also return the errors of BeginClaim. If the
// caller gives up, the recipients are returned to the queue as soon as the claim commits. Later calls return
// the same result.
func (c *PendingClaim) Wait(ctx context.Context, timeout time.Duration) (Claim, error) {
	if !c.hasResult {
		c.err = c.awaitVerdict(ctx, timeout)
		c.hasResult = true
	}
	if c.err != nil {
		return Claim{}, c.err
	}
	return c.claim, nil
}

// VerdictTime returns when the claim was committed or refused, which may be long before Wait is called. It
// returns the zero time if that has not happened.
func (c *PendingClaim) VerdictTime() time.Time {
	if at := c.verdictAtNanos.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

// awaitVerdict waits for the claim's verdict, or abandons the claim when ctx ends or timeout passes.
func (c *PendingClaim) awaitVerdict(ctx context.Context, timeout time.Duration) error {
	select {
	case v := <-c.verdictCh:
		return claimError(v)
	default:
	}
	var timedOut <-chan time.Time
	if timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		timedOut = timer.C
	}
	cause := context.DeadlineExceeded
	select {
	case v := <-c.verdictCh:
		return claimError(v)
	case <-ctx.Done():
		cause = ctx.Err()
	case <-timedOut:
	}
	if c.decided.CompareAndSwap(false, true) {
		return fmt.Errorf("cannot start delivering %s: the queue could not record the attempt: %w", c.claim.ID, cause)
	}
	return claimError(<-c.verdictCh)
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
func (l *Leader) startClaim(id mail.MessageID, recipients []uint32, o ClaimOptions) (*PendingClaim, error) {
	c := &PendingClaim{verdictCh: make(chan batch.Verdict, 1)}
	c.claim = Claim{ID: id, Recipients: slices.Clone(recipients)}
	now := l.Now()
	loadClaimable := func() (f state.Claimable, ok bool) {
		l.view(func(r state.Reader) { f, ok = state.LoadClaimable(r, id, recipients) })
		return f, ok && (o.SecondTry || !f.NotBefore.After(now))
	}
	entered, err := l.proposedClaims.propose(id, recipients, loadClaimable, func(f state.Claimable, number uint32) error {
		c.claim.Number = number
		c.leavesPendingRecipients = f.HasOtherPending
		claimed := &event.Claimed{Number: number, Recipients: c.claim.Recipients, By: l.opt.Self, Delegation: o.Delegation}
		return l.writer.Enqueue(batch.PendingGroup{
			Group:     event.Downgrade(l.opt.FormatVersion(), event.Group{ID: id, Events: []event.Event{claimed}}),
			OnVerdict: func(v batch.Verdict) { l.finishClaim(c, v) },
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

// finishClaim handles the verdict on a proposed claim and passes it to PendingClaim.Wait. If the claim was applied, it
// registers the delivery attempt or, if the caller has given up, proposes to make the recipients pending again. It
// wakes the delivery scheduler if the message may have recipients left to claim.
func (l *Leader) finishClaim(c *PendingClaim, v batch.Verdict) {
	applied := v.Err == nil && v.Result == state.Applied
	// awaitVerdict sets decided when the caller gives up, so only one of the two sides wins.
	callerIsWaiting := applied && c.decided.CompareAndSwap(false, true)
	if callerIsWaiting {
		l.opt.Attempts.Begin(c.claim.Key(), c.claim.Recipients)
	}
	l.proposedClaims.remove(c.claim.ID, c.claim.Recipients)
	if applied {
		l.opt.Counters.Claims.Add(l.ctx, 1)
	}
	if applied && !callerIsWaiting {
		l.returnClaim(c.claim, "its claimant went away")
	}
	if !applied || c.leavesPendingRecipients {
		l.Wake() // the scheduler skipped the message while the claim was being proposed
	}
	c.verdictAtNanos.Store(time.Now().UnixNano())
	c.verdictCh <- v
}

// returnClaim proposes to make the recipients of an unused claim pending again.
func (l *Leader) returnClaim(c Claim, cause string) {
	returned := &event.Returned{Number: c.Number, Recipients: c.Recipients, Reason: cause}
	l.writer.Add(event.Group{ID: c.ID, Events: []event.Event{returned}}, func(batch.Verdict) {})
}

// CheckFence is the fencing check immediately before the final dot. It returns nil if the claim is current for
// all its recipients, the message is not held, its client was not told to retry, and the lease is valid. From
// then on this process tells any new leader that the dot may have been sent. Otherwise it returns ErrStale or
// ErrLeadershipLost. If the server rejected some recipients, pass only the others.
func (l *Leader) CheckFence(c Claim) error {
	if l.opt.Withheld.Has(c.ID) || !l.isClaimCurrent(c) {
		return ErrStale
	}
	if !l.opt.Attempts.RecordFinalDot(c.Key()) {
		return ErrStale
	}
	// The lease is checked last. A new leader that asked this process before RecordFinalDot was told
	// "not sent", and the attempt is revoked; one that asks later is told "sent".
	if !l.hasLease() {
		l.opt.Attempts.UndoFinalDot(c.Key())
		return ErrLeadershipLost
	}
	return nil
}

// isClaimCurrent reports whether, in the latest state, the claim is the current attempt of all its recipients
// and the message is neither held nor suspended.
func (l *Leader) isClaimCurrent(c Claim) bool {
	v := l.opt.View(l.shard)
	defer v.Close()
	return len(c.Recipients) > 0 && state.IsCurrentAttempt(v, c.ID, c.Number, c.Recipients)
}
