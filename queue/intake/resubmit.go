package intake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// ownerTimeout replaces moveTimeout for a message that only its owner shard may accept.
const ownerTimeout = 10 * time.Second

// maxSuccessors limits the lookups for a message that keeps failing and being sent again. Further copies get no key.
const maxSuccessors = 16

// OwnerShards locates the owner shards that deduplicate resubmitted messages. It is safe for concurrent use.
type OwnerShards interface {
	// OwnerShard returns the fingerprint's owner shard, or 0 if there is none. ready is false while that shard
	// awaits a leader. It does not block.
	OwnerShard(f *Fingerprint) (shard uint16, ready bool)
	// FindOriginal asks the shard's leader for the message with the key, or "" if there is none.
	FindOriginal(ctx context.Context, shard uint16, key event.DedupKey) (mail.MessageID, error)
	// FindInFormerOwners looks for the message in the fingerprint's former owner shards, and returns "" if none has it.
	FindInFormerOwners(ctx context.Context, f *Fingerprint, owner uint16) (mail.MessageID, error)
	// MayHaveFailed asks the shard's leader whether a recipient of the message has failed or was removed. It also
	// returns true if the message has no history.
	MayHaveFailed(ctx context.Context, id mail.MessageID) (bool, error)
}

// errDuplicate means that the shard has an earlier submission of the message.
var errDuplicate = errors.New("the message is already queued")

// ownerShard returns the fingerprint's owner shard, or 0 if the message may go to any shard.
func (in *Intake) ownerShard(f *Fingerprint) (shard uint16, ready bool) {
	if f == nil {
		return 0, false
	}
	return in.o.OwnerShards.OwnerShard(f)
}

// nextShard chooses the shard on which to retry the message. It waits for the owner shard, if there is one.
func (u *Upload) nextShard() (uint16, error) {
	start := time.Now()
	defer func() { u.waited += time.Since(start) }()
	for {
		shard, ready := u.intake.ownerShard(u.fingerprint)
		if ready {
			return shard, nil
		}
		if u.fingerprint.IsIdempotencyKey() && (shard == 0 || time.Since(start) > ownerTimeout) {
			return 0, fmt.Errorf("%w: the shard that stores the idempotency key is unavailable", ErrUnavailable)
		}
		if shard == 0 {
			break
		}
		if _, err := u.intake.o.ChooseShard(nil); err != nil {
			return 0, err // no shard accepts mail
		}
		if !timeutil.Sleep(u.ctx, retryPause) {
			return 0, u.ctx.Err()
		}
	}
	shard, err := u.intake.o.ChooseShard(u.avoid)
	if u.avoid[shard] && !u.unresponsive[u.placement.shard] {
		// All have been tried. Those that rejected it quickly may have a leader by now.
		shard, err = u.intake.o.ChooseShard(u.unresponsive)
	}
	return shard, err
}

// shardSearchTimeout returns how long to keep looking for a shard. It allows an owner shard time for a failover.
func (u *Upload) shardSearchTimeout() time.Duration {
	if _, ready := u.intake.ownerShard(u.fingerprint); ready {
		return ownerTimeout
	}
	return moveTimeout
}

// discardIfInFormerOwner reports whether a former owner shard has a message with the same idempotency key, and if
// so discards the upload. It ignores a key that is older than retention, as the owner does: a shard deletes its
// expired keys only when it stores new ones.
func (u *Upload) discardIfInFormerOwner(retention time.Duration) (bool, error) {
	if !u.fingerprint.IsIdempotencyKey() {
		return false, nil
	}
	if owner, _ := u.intake.ownerShard(u.fingerprint); owner != u.placement.shard {
		return false, fmt.Errorf("%w: the shard that stores the idempotency key is not accepting mail", ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(u.ctx, ownerTimeout)
	defer cancel()
	first, err := u.intake.o.OwnerShards.FindInFormerOwners(ctx, u.fingerprint, u.placement.shard)
	if err != nil {
		return false, fmt.Errorf("%w: cannot check whether the message was already submitted: %w", ErrUnavailable, err)
	}
	if first == "" || u.placement.id.Time().Sub(first.Time()) >= max(retention, state.DeduplicationTTL) {
		return false, nil
	}
	u.discard()
	u.originalID = first
	u.fingerprint.duplicate = true
	u.intake.meters.repeated.Add(u.ctx, 1)
	return true, nil
}

// resolveDuplicate looks up the original ID of a resubmitted message and discards the upload. If the original has
// failed, it changes the key and returns errTryOtherShard instead.
func (u *Upload) resolveDuplicate(key event.DedupKey) error {
	ctx, cancel := context.WithTimeout(u.ctx, u.intake.o.SubmitTimeout)
	defer cancel()
	for start := time.Now(); ; {
		currentKey, originalID, err := u.findOriginal(ctx, key)
		switch {
		case err == nil && currentKey != key:
			// Even if a message has this key, only a proposal marks that one as acknowledged.
			u.fingerprint.setKey(currentKey)
			return fmt.Errorf("%w: it repeats a message that has failed or was removed", errTryOtherShard)
		case err == nil && originalID == "":
			return fmt.Errorf("%w: the message is a duplicate, but the record of the original expired during the check", errTryOtherShard)
		case err == nil:
			u.discard()
			u.originalID = originalID
			u.fingerprint.duplicate = true
			u.intake.meters.repeated.Add(u.ctx, 1)
			u.intake.o.Log.Info("deduplicated a resubmitted message", "id", originalID)
			return nil
		case !timeutil.Sleep(ctx, retryDelay(start)):
			return fmt.Errorf("%w: cannot look up the ID of the original message: %w", ErrUnavailable, err)
		}
	}
}

// findOriginal returns the key under which the upload is deduplicated, and the message that has this key, or "". It
// passes over messages that have failed, because a client that repeats one of them expects a new attempt.
func (u *Upload) findOriginal(ctx context.Context, key event.DedupKey) (event.DedupKey, mail.MessageID, error) {
	for range maxSuccessors {
		originalID, err := u.intake.o.OwnerShards.FindOriginal(ctx, u.placement.shard, key)
		if err != nil || originalID == "" || !u.fingerprint.inferred {
			return key, originalID, err
		}
		failed, err := u.intake.o.OwnerShards.MayHaveFailed(ctx, originalID)
		if err != nil || !failed {
			return key, originalID, err
		}
		key = successorKey(key, originalID)
	}
	return event.DedupKey{}, "", nil
}
