package office

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/mail"
	"quorumta/queue/attempt"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Why an office refuses.
var (
	// ErrStale: the attempt is not the current one or the recipient is closed;
	// no final dot may be sent.
	ErrStale = errors.New("the delivery attempt has been superseded")
	// ErrNotInOffice: this node does not lead the shard in that term any more;
	// no final dot may be sent.
	ErrNotInOffice = errors.New("this node is no longer the shard's leader")
)

// Claim is the right to one attempt at some recipients of a message.
type Claim struct {
	ID         mail.MessageID
	Number     uint32
	Recipients []uint32
}

// Key names the attempt in the process's table.
func (c Claim) Key() attempt.Key { return attempt.Key{ID: c.ID, Number: c.Number} }

// Claim claims recipients of a message as Begin does, and waits until the claim is on record.
func (o *Office) Claim(ctx context.Context, id mail.MessageID, recipients []uint32) (Claim, error) {
	c, err := o.Begin(id, recipients)
	if err != nil {
		return Claim{}, err
	}
	return c.Wait(ctx, 0)
}

// Begin starts to claim recipients of a message, and does not wait. The claim goes into the log
// together with others. The caller must call Wait later, before the final dot at the latest.
// Begin fails with ErrStale if a recipient is not pending any more or the message is held, and
// with ErrNotInOffice if this node does not lead the shard any more.
func (o *Office) Begin(id mail.MessageID, recipients []uint32) (*Claiming, error) {
	if !o.inOffice() {
		return nil, ErrNotInOffice
	}
	if o.keptBack(id) {
		return nil, ErrStale
	}
	return o.startClaim(id, recipients)
}

// Claiming is a claim under way. Its exported methods are called by one
// goroutine at a time.
type Claiming struct {
	claim Claim
	// decided is set by whichever comes first: the caller gives up, or gets the attempt.
	decided atomic.Bool
	settled chan batch.Verdict
	// more: other recipients of the message are pending.
	more bool
	// known: err is what Wait has found.
	known bool
	err   error
}

// Wait waits until the claim is on record: for limit at most, where it is not 0, or until ctx
// ends. When it returns no error, a majority has the claim on stable storage, and this node has
// folded it. The other errors are those of Begin. If the caller gives up before, the office
// gives the recipients back as soon as the claim is on record. Called again, Wait returns the
// same.
func (c *Claiming) Wait(ctx context.Context, limit time.Duration) (Claim, error) {
	if !c.known {
		c.known, c.err = true, c.await(ctx, limit)
	}
	if c.err != nil {
		return Claim{}, c.err
	}
	return c.claim, nil
}

func (c *Claiming) await(ctx context.Context, limit time.Duration) error {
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
	why := context.DeadlineExceeded
	select {
	case v := <-c.settled:
		return claimError(v)
	case <-ctx.Done():
		why = ctx.Err()
	case <-late:
	}
	if c.decided.CompareAndSwap(false, true) {
		return fmt.Errorf("wait for the claim on %s to be committed: %w", c.claim.ID, why)
	}
	return claimError(<-c.settled)
}

func claimError(v batch.Verdict) error {
	switch {
	case v.Err == nil && v.Result == state.Applied:
		return nil
	case v.Err == nil && v.Result != state.Late:
		return ErrStale
	case v.Err == nil:
		return ErrNotInOffice
	}
	return fmt.Errorf("%w: %w", ErrNotInOffice, v.Err)
}

// startClaim hands a claim to the writer of the log, which calls claimed with the verdict.
func (o *Office) startClaim(id mail.MessageID, recipients []uint32) (*Claiming, error) {
	c := &Claiming{settled: make(chan batch.Verdict, 1)}
	c.claim = Claim{ID: id, Recipients: slices.Clone(recipients)}
	free := func() (f state.Free, ok bool) {
		o.view(func(r state.Reader) { f, ok = state.ToClaim(r, id, recipients) })
		return f, ok
	}
	entered, err := o.overlay.enter(id, recipients, free, func(f state.Free, number uint32) error {
		c.claim.Number, c.more = number, f.More
		claimed := &event.Claimed{Number: number, Recipients: c.claim.Recipients, By: o.opt.Self}
		return o.log.Enqueue(batch.Waiting{
			Group:   event.Group{ID: id, Events: []event.Event{claimed}},
			Settled: func(v batch.Verdict) { o.claimed(c, v) },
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

// claimed takes the verdict on a claim.
func (o *Office) claimed(c *Claiming, v batch.Verdict) {
	made := v.Err == nil && v.Result == state.Applied
	wanted := made && c.decided.CompareAndSwap(false, true)
	if wanted {
		o.opt.Attempts.Begin(c.claim.Key(), c.claim.Recipients)
	}
	o.overlay.leave(c.claim.ID, c.claim.Recipients)
	if made {
		o.opt.Counters.Claims.Add(o.ctx, 1)
	}
	if made && !wanted {
		o.giveBack(c.claim, "its claimant went away")
	}
	if !made || c.more {
		o.Wake() // the message can be seen again in the due index
	}
	c.settled <- v
}

// giveBack returns a claim of this office that nobody works on.
func (o *Office) giveBack(c Claim, why string) {
	returned := &event.Returned{Number: c.Number, Recipients: c.Recipients, Why: why}
	o.log.Add(event.Group{ID: c.ID, Events: []event.Event{returned}}, func(batch.Verdict) {})
}

// MaySend is called right before the final dot, and reports whether it may be sent: the claim is
// the current one, all its recipients are open, nobody has held the message, the client that
// submitted it was not told to send it again, and the office's lease runs. A transport whose server has refused some
// of the recipients asks with the others alone. When MaySend returns nil, this process answers a
// new leader from then on that the dot may have been sent. Otherwise it is ErrStale or
// ErrNotInOffice.
func (o *Office) MaySend(c Claim) error {
	if o.opt.Unsettled.Has(c.ID) || !o.current(c) {
		return ErrStale
	}
	if !o.opt.Attempts.Send(c.Key()) {
		return ErrStale
	}
	// The lease is checked last. A new leader that asked this process before Send was told
	// "not sent", and the attempt is revoked; one that asks later is told "sent".
	if !o.inOffice() {
		o.opt.Attempts.Unsend(c.Key())
		return ErrNotInOffice
	}
	return nil
}

// current reports whether the claim is the current attempt of all its
// recipients, and the message free to go, in the newest state.
func (o *Office) current(c Claim) bool {
	v := o.opt.View(o.shard)
	defer v.Close()
	return len(c.Recipients) > 0 && state.Current(v, c.ID, c.Number, c.Recipients)
}
