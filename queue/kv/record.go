package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Reasons why an entry was not committed.
var (
	// ErrLocalOnly means that the owner shard is unavailable. Until it responds, the entry is in effect on this
	// node only.
	ErrLocalOnly = errors.New("the change applies only on this node for now; the other nodes will get it when the shard is available again, unless this node restarts first")
	// ErrFull means that the entry's budget is used up, or too many local writes are pending. The entry has no
	// effect.
	ErrFull = errors.New("the cluster's key-value store is full")
	// ErrTooLong means that the key or value is too long. The entry has no effect.
	ErrTooLong = errors.New("the key or value is too long to be stored")
)

const (
	// commitTimeout limits how long a caller waits for the commit, and quorumTimeout does so while most replicas of
	// the shard do not respond.
	commitTimeout = 10 * time.Second
	quorumTimeout = time.Second
	// maxLocalWrites limits the pending local writes of each account.
	maxLocalWrites = 1000
	// maxWriteRounds limits how often a write is committed, so that concurrent writers do not keep undoing each other.
	maxWriteRounds = 3
)

// Set stores an entry, replacing any with the same key, and sets its At. It waits up to ten seconds for the commit, or
// one without a quorum, and then up to two for a decision to be saved. It returns one of the errors above.
func (b *Store) Set(ctx context.Context, n state.Entry) error {
	if n.Key == "" || len(n.Key) > event.MaxEntryKeyBytes || len(n.Value) > event.MaxEntryValueBytes || len(n.By)+len(n.Reason) > event.MaxEntryValueBytes {
		return ErrTooLong
	}
	n.Until = n.Until.UTC().Truncate(time.Millisecond)
	return b.write(ctx, &localWrite{Entry: n})
}

// Delete deletes the entry with the key, if any. It waits and fails as Set does.
func (b *Store) Delete(ctx context.Context, key, by, reason string) error {
	if key == "" || len(key) > event.MaxEntryKeyBytes || len(by)+len(reason) > event.MaxEntryValueBytes {
		return ErrTooLong
	}
	return b.write(ctx, &localWrite{Key: key, By: by, Reason: reason, isDeletion: true})
}

// Rewrite tries once to store another encoding of an entry that the caller has read from a shard's state. It has no
// effect if the entry has changed since. The entry keeps its time, so it does not
// supersede a write that is waiting on another node.
func (b *Store) Rewrite(ctx context.Context, shard uint16, stored state.Entry, value string) {
	e := &event.EntrySet{
		Key: stored.Key, Value: value, Until: stored.Until, By: stored.By, Reason: stored.Reason,
		Budget: event.BudgetExempt, Replaces: stored.Value, OriginalTime: stored.At,
	}
	g := event.Group{ID: b.o.NewID(shard), Events: []event.Event{e}}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if stored.Value != "" {
		b.o.Shards.Propose(ctx, shard, g)
	}
}

// write makes a change effective on this node immediately, and then commits it.
func (b *Store) write(ctx context.Context, write *localWrite) error {
	write.At = b.o.Clock.Now()
	write.proposing = true
	b.mu.Lock()
	if b.tooManyPendingLocked(write.Key) {
		b.mu.Unlock()
		return fmt.Errorf("%w: %d similar changes are waiting for a shard; try again later", ErrFull, maxLocalWrites)
	}
	b.setLocalLocked(write)
	b.signalChangeLocked()
	if write.isOperators() {
		b.signalOperatorChangeLocked()
	}
	b.mu.Unlock()
	commitCtx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	err := b.commitWrite(commitCtx, write)
	// Suppressions are too frequent to wait for every node. The others get them as they do any entry.
	switch class := state.AccountOf(write.Key).Class; {
	case (class == state.ClassOperator || class == state.ClassCredentials) && err == nil:
		owner, _ := ownerShard(b.o.Leaders.Shards(), write.Key)
		b.syncAllNodes(ctx, owner)
	case class == state.ClassOperator, class == state.ClassCredentials, class == state.ClassSuppressions:
		b.awaitSave(ctx)
	}
	return err
}

// syncAllNodes waits briefly until every node that responds has fetched a shard's entries and saved its decisions. The
// others catch up later.
func (b *Store) syncAllNodes(ctx context.Context, shard uint16) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	var calls sync.WaitGroup
	calls.Go(func() { b.syncShard(ctx, shard) })
	for _, node := range b.o.Members.Others() {
		if b.o.Members.Alive(node) {
			calls.Go(func() { _, _ = callSync.Call(ctx, b.o.Members.Call, node, shard) })
		}
	}
	b.awaitSave(ctx) // this includes the local writes
	calls.Wait()
}

// commitWrite proposes a local write and records the result. If the shard is full, the write is dropped.
func (b *Store) commitWrite(ctx context.Context, write *localWrite) error {
	err := b.propose(ctx, write)
	b.mu.Lock()
	defer b.mu.Unlock()
	write.proposing = false
	if b.localWrites[write.Key] != write { // already applied, or superseded
		return err
	}
	switch {
	case err == nil:
		write.settled = true
	case errors.Is(err, ErrFull):
		b.dropLocalLocked(write.Key)
		b.signalChangeLocked()
	}
	return err
}

// event returns the EntrySet or EntryDeleted event for the write.
func (w *localWrite) event() event.Event {
	if w.isDeletion {
		return &event.EntryDeleted{Key: w.Key, By: w.By, Reason: w.Reason}
	}
	return &event.EntrySet{Key: w.Key, Value: w.Value, Until: w.Until, By: w.By, Reason: w.Reason, Budget: event.BudgetOwn}
}

// propose commits a write. If an operator changes an entry that may be moving to another shard, it then stops the move,
// and repeats the write if the move has undone it.
func (b *Store) propose(ctx context.Context, write *localWrite) error {
	b.mu.Lock()
	_, exists := b.newestCommittedLocked(write.Key)
	b.mu.Unlock()
	if write.By == "" || !(exists || write.isDeletion) {
		return b.proposeToOwners(ctx, write)
	}
	for range maxWriteRounds {
		if err := b.proposeToOwners(ctx, write); err != nil {
			return err
		}
		if err := b.stopMoves(ctx, write.Key); err != nil || b.hasTakenEffect(write) {
			return err
		}
	}
	return nil // each round was committed, so another writer has followed it
}

// proposeToOwners commits a write to the owner shard. A deletion first removes the copies that have yet to move there,
// which would otherwise stay in effect.
func (b *Store) proposeToOwners(ctx context.Context, write *localWrite) error {
	owner := func() (uint16, bool) { return ownerShard(b.o.Leaders.Shards(), write.Key) }
	if write.isDeletion {
		for _, shard := range b.formerOwners(write.Key) {
			if err := b.proposeTo(ctx, write, func() (uint16, bool) { return shard, true }); err != nil {
				return err
			}
		}
	}
	return b.proposeTo(ctx, write, owner)
}

// proposeTo retries a write until the shard that target returns gives a definite result or lacks a quorum, or ctx ends.
func (b *Store) proposeTo(ctx context.Context, write *localWrite, target func() (shard uint16, ok bool)) error {
	g := event.Group{Events: []event.Event{write.event()}}
	start := time.Now()
	outcomeUnknown := false
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		shard, ok := target()
		if g.ID.Shard() != shard {
			g.ID = b.o.NewID(shard)
			outcomeUnknown = false
		}
		if ok {
			v := b.o.Shards.Propose(ctx, shard, g)
			switch {
			case !v.IsDefinite():
				outcomeUnknown = outcomeUnknown || !v.NotProposed()
			case v.Result.OK(), v.Result == state.Stale, v.Result == state.Conflict && outcomeUnknown:
				return nil
			case v.Result == state.Full:
				return b.fullError(shard, &write.Entry)
			case v.Result == state.Conflict:
				g.ID = b.o.NewID(shard)
			default:
				return fmt.Errorf("%w (result %q)", ErrTooLong, v.Result)
			}
		}
		if time.Since(start) >= quorumTimeout && !b.o.ReachesQuorum(shard) {
			return fmt.Errorf("shard %d has no quorum, so %w", shard, ErrLocalOnly)
		}
		if !timeutil.Sleep(ctx, wait) {
			return fmt.Errorf("shard %d has not responded, so %w", shard, ErrLocalOnly)
		}
	}
}

// retryLocalWrites proposes uncommitted local writes again, and drops those that have expired or been
// superseded. Only the matching shards qualify, because the cache of another may lack a later decision.
func (b *Store) retryLocalWrites(ctx context.Context, matching []uint16) {
	now := b.o.Clock.Now()
	shards := b.o.Leaders.Shards()
	var waiting []*localWrite
	b.mu.Lock()
	for key, write := range b.localWrites {
		write.adjustToCorrectedClock(now)
		committed, known := b.newestCommittedLocked(key)
		if write.proposing {
			continue
		}
		switch owner, _ := ownerShard(shards, key); {
		case write.IsExpired(now), known && committed.At.After(write.At):
			b.dropLocalLocked(key)
			b.signalChangeLocked()
		case !write.settled && slices.Contains(matching, owner):
			write.proposing = true
			waiting = append(waiting, write)
		}
	}
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	for _, write := range waiting {
		_ = b.commitWrite(ctx, write) // retried in the next round
	}
}

// adjustToCorrectedClock moves the times of a write back if it was written by a clock that has since been
// corrected, so that it keeps its TTL.
func (w *localWrite) adjustToCorrectedClock(now time.Time) {
	ahead := w.At.Sub(now)
	if w.proposing || ahead <= time.Minute {
		return
	}
	for _, t := range []*time.Time{&w.At, &w.Until} {
		if !t.IsZero() {
			*t = t.Add(-ahead)
		}
	}
}
