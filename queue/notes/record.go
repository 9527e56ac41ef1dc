package notes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Why a note is not on record.
var (
	// ErrHere: the shard that keeps the note does not answer. Until it does, the note counts
	// on this node alone.
	ErrHere = errors.New("in effect only on this node until the shard that stores it is available")
	// ErrNoRoom: the shard that keeps the note has too many, or too many of this node are not
	// on record yet. The note does not count.
	ErrNoRoom = errors.New("the cluster's key-value store is full")
	// ErrTooLong: key or value is too long. The note does not count.
	ErrTooLong = errors.New("the key or value is too long to be stored")
)

const (
	// recordTime bounds how long a caller waits for a note to be recorded.
	recordTime = 10 * time.Second
	// mostOwn bounds the notes that wait to be recorded.
	mostOwn = 1000
)

// Put writes a note, and replaces any other under its key. The queue fills in At. Put waits
// for ten seconds at most, and returns nil when the note is on record. Otherwise it fails with
// one of the errors above. It can also fail with the queue's error for events that not all
// members know; then the note counts as after ErrHere.
func (b *Board) Put(ctx context.Context, n Note) error {
	if n.Key == "" || len(n.Key) > event.MaxNoteKey || len(n.Value) > event.MaxNoteValue || len(n.By)+len(n.Why) > event.MaxNoteValue {
		return ErrTooLong
	}
	n.Until = n.Until.UTC().Truncate(time.Millisecond)
	return b.write(ctx, &own{Note: n})
}

// Remove ends the note under a key, and waits and fails as Put does. It returns nil if there
// is none.
func (b *Board) Remove(ctx context.Context, key, by, why string) error {
	if key == "" || len(key) > event.MaxNoteKey || len(by)+len(why) > event.MaxNoteValue {
		return ErrTooLong
	}
	return b.write(ctx, &own{Note: Note{Key: key, By: by, Why: why}, ends: true})
}

// write has a note count on this node at once, and records it.
func (b *Board) write(ctx context.Context, o *own) error {
	o.At, o.busy = b.o.Clock.Now(), true
	b.mu.Lock()
	if _, known := b.own[o.Key]; !known && len(b.own) >= mostOwn {
		b.mu.Unlock()
		return ErrNoRoom
	}
	b.own[o.Key] = o
	b.changeLocked()
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	return b.record(ctx, o)
}

// record records a note of this node once. A note for which there is no room is forgotten.
func (b *Board) record(ctx context.Context, o *own) error {
	err := b.propose(ctx, o)
	b.mu.Lock()
	defer b.mu.Unlock()
	o.busy = false
	switch {
	case b.own[o.Key] != o: // seen folded, or another was written since
	case err == nil:
		o.recorded = b.o.Clock.Now()
	case errors.Is(err, ErrNoRoom):
		delete(b.own, o.Key)
		b.changeLocked()
	}
	return err
}

func (o *own) event() event.Event {
	if o.ends {
		return &event.Unnoted{Key: o.Key, By: o.By, Why: o.Why}
	}
	return &event.Noted{Key: o.Key, Value: o.Value, Until: o.Until, By: o.By, Why: o.Why}
}

// propose tries until the shard that keeps the note gives a definite answer, or ctx ends.
func (b *Board) propose(ctx context.Context, o *own) error {
	g := event.Group{Events: []event.Event{o.event()}}
	if err := b.o.Known(g); err != nil {
		return err
	}
	unknown := false
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		shard, ok := home(b.o.Leaders.Shards(), o.Key)
		if g.ID.Shard() != shard {
			g.ID, unknown = b.o.Draw(shard), false
		}
		if ok {
			v := b.o.Shards.Propose(ctx, shard, g)
			switch {
			case !v.Definite():
				unknown = unknown || !v.NotProposed()
			case v.Result.OK(), v.Result == state.Stale, v.Result == state.Conflict && unknown:
				return nil
			case v.Result == state.Full:
				return ErrNoRoom
			case v.Result == state.Conflict:
				g.ID = b.o.Draw(shard)
			default:
				return fmt.Errorf("%w: %s", ErrTooLong, v.Result)
			}
		}
		if !clock.Pause(ctx, wait) {
			return fmt.Errorf("%w: shard %d", ErrHere, shard)
		}
	}
}
