package kv

import (
	"context"
	"errors"
	"fmt"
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
	ErrLocalOnly = errors.New("the change applies only on this node for now; the other nodes will get it when its shard is available again")
	// ErrFull means that the entry's budget is used up, or too many local writes are pending. The entry has no
	// effect.
	ErrFull = errors.New("the cluster's key-value store is full")
	// ErrTooLong means that the key or value is too long. The entry has no effect.
	ErrTooLong = errors.New("the key or value is too long to be stored")
)

const (
	// commitTimeout limits how long a caller waits for the commit.
	commitTimeout = 10 * time.Second
	// maxLocalWrites limits the pending local writes of each account.
	maxLocalWrites = 1000
)

// Set stores an entry, replacing any with the same key, and sets its At. It waits up to ten seconds for the
// commit. It returns one of the errors above, or the error of Options.CheckFormatVersion, which has the same effect as
// ErrLocalOnly.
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
	return b.write(ctx, &localWrite{Entry: state.Entry{Key: key, By: by, Reason: reason}, isDeletion: true})
}

// Rewrite tries once to store another encoding of an entry that the caller has read from a shard's state. It has no
// effect if the entry has changed since, or before format version 12. The entry keeps its time, so it does not
// supersede a write that is waiting on another node.
func (b *Store) Rewrite(ctx context.Context, shard uint16, stored state.Entry, value string) {
	e := &event.EntrySet{
		Key: stored.Key, Value: value, Until: stored.Until, By: stored.By, Reason: stored.Reason,
		Budget: event.BudgetExempt, Replaces: stored.Value, OriginalTime: stored.At,
	}
	g := event.Group{ID: b.o.NewID(shard), Events: []event.Event{e}}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if stored.Value != "" && b.o.CheckFormatVersion(g) == nil {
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
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return b.commitWrite(ctx, write)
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
		write.committedAt = b.o.Clock.Now()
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
	e := &event.EntrySet{Key: w.Key, Value: w.Value, Until: w.Until, By: w.By, Reason: w.Reason, Budget: event.BudgetOwn}
	if w.isMove { // otherwise a full budget would keep a shard from being retired
		e.Budget = event.BudgetExempt
	}
	return e
}

// propose retries a write until the owner shard gives a definite result or ctx ends.
func (b *Store) propose(ctx context.Context, write *localWrite) error {
	g := event.Group{Events: []event.Event{write.event()}}
	if err := b.o.CheckFormatVersion(g); err != nil {
		return err
	}
	outcomeUnknown := false
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		shard, ok := ownerShard(b.o.Leaders.Shards(), write.Key)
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
		if !timeutil.Sleep(ctx, wait) {
			return fmt.Errorf("%w (shard %d)", ErrLocalOnly, shard)
		}
	}
}
