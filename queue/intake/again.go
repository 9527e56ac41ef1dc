package intake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/event"
)

// homeTime is moveTime for a message that may go to one shard alone.
const homeTime = 10 * time.Second

// Homes know which shard knows a message when it comes again, and by what id. Any number of
// goroutines may call the methods.
type Homes interface {
	// Home is the shard where a message has to go. It is not ready while it has no leader,
	// and is going to get one; 0: no shard can tell whether the message was here before. It
	// waits for nothing.
	Home(f *Fingerprint) (shard uint16, ready bool)
	// First asks the leader of the shard for the message that has the key; "": there is
	// none any more.
	First(ctx context.Context, shard uint16, key event.Key) (mail.MessageID, error)
	// Earlier asks the shards that were the message's home before this one, if there are
	// any; "": they do not know it.
	Earlier(ctx context.Context, f *Fingerprint, home uint16) (mail.MessageID, error)
}

// errRepeated: the shard has the message by an earlier submission.
var errRepeated = errors.New("the message is already queued")

// home is Homes.Home for an upload; 0 where its message may go anywhere.
func (n *Intake) home(f *Fingerprint) (shard uint16, ready bool) {
	if f == nil || !n.knowFingerprints() {
		return 0, false
	}
	return n.o.Homes.Home(f)
}

// knowFingerprints reports whether all members know what is recorded of them.
func (n *Intake) knowFingerprints() bool {
	return event.LevelOf(&event.Accepted{Key: event.Key{1}}) <= n.o.Level()
}

// next chooses the shard where the message begins again. One with a home waits for that.
func (u *Upload) next() (uint16, error) {
	began := time.Now()
	defer func() { u.waited += time.Since(began) }()
	for {
		shard, ready := u.n.home(u.fingerprint)
		if ready {
			return shard, nil
		}
		if u.fingerprint.Named() && (shard == 0 || time.Since(began) > homeTime) {
			return 0, fmt.Errorf("%w: the shard that stores the idempotency key is unavailable", ErrUnavailable)
		}
		if shard == 0 {
			break
		}
		if _, err := u.n.o.Place(nil); err != nil {
			return 0, err // nobody takes mail
		}
		if !clock.Pause(u.ctx, turnPause) {
			return 0, u.ctx.Err()
		}
	}
	shard, err := u.n.o.Place(u.avoid)
	if u.avoid[shard] && !u.mute[u.at.shard] {
		// All have been tried: those that refuse at once may have a leader by
		// now.
		shard, err = u.n.o.Place(u.mute)
	}
	return shard, err
}

// patience is how long it goes on where the shards that are chosen do not take it. A home whose
// leader is silent gets another one.
func (u *Upload) patience() time.Duration {
	if _, ready := u.n.home(u.fingerprint); ready {
		return homeTime
	}
	return moveTime
}

// earlier ends the upload of a message with a key of its client's own if another shard has it,
// which was its home before shards came or went. It reports whether one has.
func (u *Upload) earlier() (bool, error) {
	if !u.fingerprint.Named() {
		return false, nil
	}
	if home, _ := u.n.home(u.fingerprint); home != u.at.shard {
		return false, fmt.Errorf("%w: the shard that stores the idempotency key is not accepting mail", ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(u.ctx, homeTime)
	defer cancel()
	first, err := u.n.o.Homes.Earlier(ctx, u.fingerprint, u.at.shard)
	if err != nil {
		return false, fmt.Errorf("%w: cannot check whether the message was already submitted: %w", ErrUnavailable, err)
	}
	if first != "" {
		u.discard()
		u.first, u.fingerprint.repeated = first, true
		u.n.meters.repeated.Add(u.ctx, 1)
	}
	return first != "", nil
}

// find ends an upload whose message is here already, by finding out under what id.
func (u *Upload) find(key event.Key) error {
	ctx, cancel := context.WithTimeout(u.ctx, u.n.o.SubmitWait)
	defer cancel()
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		first, err := u.n.o.Homes.First(ctx, u.at.shard, key)
		switch {
		case err == nil && first == "":
			return fmt.Errorf("%w: the deduplication key of the original message has just expired", errElsewhere)
		case err == nil:
			u.discard()
			u.first, u.fingerprint.repeated = first, true
			u.n.meters.repeated.Add(u.ctx, 1)
			u.n.o.Log.Info("deduplicated a resubmitted message", "id", first)
			return nil
		case !clock.Pause(ctx, wait):
			return fmt.Errorf("%w: cannot look up the ID of the original message: %w", ErrUnavailable, err)
		}
	}
}
