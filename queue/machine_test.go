package queue

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// PROTOCOL 22, on a real node: an entry that panics on apply stops the shard. Once it is skipped, the shard
// continues, the message that it names is held, and followers see the hold.
func TestPoisonEntryIsSkipped(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id, other := h.submit([]byte("x\r\n"), "a@b.example"), h.submit([]byte("x\r\n"), "a@b.example")
	waitDue(t, o, 2)
	poison := append([]byte{0xff}, id...)
	if _, err := h.node.Propose(t.Context(), 1, o.Term(), poison); err == nil {
		t.Fatal("Propose() of an undecodable entry succeeded, want an error")
	}
	var index uint64
	eventually(t, "the shard stops", func() bool {
		s := h.node.Status()[0]
		index = s.Applied + 1
		return s.Stopped != ""
	})
	if err := h.node.Skip(t.Context(), 1, index, false); err != nil {
		t.Fatal(err)
	}
	successor := h.awaitLeader()
	eventually(t, "the message is held", func() bool {
		m, ok := successor.Message(id)
		return ok && m.Held
	})
	if rows := waitDue(t, successor, 1); rows[0].ID != other {
		t.Errorf("Due() = %v, want only the unaffected message", rows)
	}
	if err := h.ApplyAction(t.Context(), ActionRelease, id, "op", ""); err != nil {
		t.Fatal(err)
	}
	waitDue(t, successor, 2)
	follower := h.shards.shard(1).feed.Follow(feed.DefaultMaxPending)
	defer follower.Close()
	reported, err := follower.Next(t.Context())
	if err != nil || reported[len(reported)-2].ID != id || reported[len(reported)-2].Event.Kind() != event.KindHeld {
		t.Errorf("Next() = %+v, %v, want the Held event second to last", reported, err)
	}
}

// Closing a shard's state machine ends its feed, and the shard then gets a new state machine.
func TestClosingStateMachineEndsFeed(t *testing.T) {
	h := open(t, 1, Options{})
	s := h.shards.ensureShard(7)
	follower := h.shards.Follow(7)
	var view, batch = group.View(&state.MemoryRows{}), group.Batch(&state.MemoryRows{})
	if !s.Empty(view) || len(s.Skipped(view, batch, group.Entry{Index: 1, Term: 1, Data: []byte("?")})) != 0 {
		t.Error("a new shard is not empty")
	}
	s.Close()
	if _, err := follower.Next(t.Context()); !errors.Is(err, feed.ErrClosed) {
		t.Errorf("Next() = %v, want ErrClosed", err)
	}
	if h.shards.Follow(7) != nil || h.shards.ensureShard(7) == s {
		t.Error("the closed state machine is still registered")
	}
}

// Suspend takes effect immediately for all restored mail, including mail that was resumed before the backup.
func TestSuspendHoldsAllRestoredMail(t *testing.T) {
	rows := &state.MemoryRows{}
	at := time.UnixMilli(1_700_000_000_000).UTC()
	accept := func(n byte) mail.MessageID {
		id := mail.NewMessageID(at, 1, [5]byte{n})
		a := &event.Accepted{ID: id, Envelope: submission("a@b.example").Envelope, Size: 1, Content: []byte("x")}
		e := event.Entry{Term: 3, Groups: []event.Group{{ID: id, At: at, Events: []event.Event{a}}}}
		if r := state.Apply(rows, rows, 9, 3, e)[0]; !r.OK() {
			t.Fatalf("applying Accepted = %v, want OK", r)
		}
		return id
	}
	accept(1)
	for n := range byte(2) {
		if err := suspendRestoredShard(rows, rows, 9, 3, at, at, "restore"); err != nil {
			t.Fatal(err)
		}
		accept(2 + n)
		if due := state.CountDue(rows, at); due != 1 {
			t.Errorf("CountDue() = %d, want 1", due)
		}
	}
	if err := suspendRestoredShard(rows, rows, 9, 3, time.Time{}, at, ""); err == nil {
		t.Error("Suspend() with a zero time succeeded, want an error")
	}
}

// suspendRestoredShard suspends all messages of a shard that was restored from a backup until an operator resumes them,
// because they may have been delivered since the backup was taken. This includes messages that were resumed
// after an earlier restore.
//
// Call it before the shard's Raft group is first opened, with the index and term of the last entry in the
// state. Every restored replica must get the same arguments.
func suspendRestoredShard(view group.View, batch group.Batch, index, term uint64, at, backup time.Time, by string) error {
	e := event.Entry{Term: term, Groups: []event.Group{{
		At:     at.UTC().Truncate(time.Millisecond),
		Events: []event.Event{&event.Suspended{By: by, Backup: backup.UTC().Truncate(time.Millisecond)}},
	}}}
	if r := state.Apply(view, batch, index, term, e)[0]; !r.OK() {
		return fmt.Errorf("internal error: cannot suspend the restored messages (result %q)", r)
	}
	return nil
}
