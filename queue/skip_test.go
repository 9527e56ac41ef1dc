package queue

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// newStore returns a store with two queued messages, their IDs, and an ID of another shard.
func newStore(t *testing.T) (*state.MemoryRows, []mail.MessageID) {
	t.Helper()
	s := &state.MemoryRows{}
	ids := []mail.MessageID{
		mail.NewMessageID(epoch, 1, [5]byte{1}), mail.NewMessageID(epoch, 1, [5]byte{2}), mail.NewMessageID(epoch, 2, [5]byte{3}),
	}
	for _, id := range ids[:2] {
		a := &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Content: []byte("x")}
		e := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: epoch, Events: []event.Event{a}}}}
		if r := state.Apply(s, s, 1, 1, e)[0]; r != state.Applied {
			t.Fatalf("applying Accepted = %v, want Applied", r)
		}
	}
	return s, ids
}

// dump formats all rows.
func dump(s *state.MemoryRows) string {
	var b strings.Builder
	s.Scan(nil, nil, func(k, v []byte) bool {
		fmt.Fprintf(&b, "%q %x\n", k, v)
		return true
	})
	return b.String()
}

// PROTOCOL 22: the messages that a skipped entry names are held.
func TestSkippedEntryHoldsReferencedMessages(t *testing.T) {
	s, ids := newStore(t)
	report := &event.Accepted{ID: ids[1], Cause: ids[0]}
	entry := event.Encode(event.Entry{Term: 1, Groups: []event.Group{
		{ID: ids[0], At: epoch, Events: []event.Event{&event.Released{}, report}},
		{ID: ids[2], At: epoch, Events: []event.Event{&event.Released{}}},
	}})
	held, results := SkipPoisonEntry(s, s, 1, 7, 1, entry)
	if len(held) != 2 || len(results) != 2 || results[0] != state.Malformed {
		t.Fatalf("Entry() = held %v, results %v, want 2 holds and 2 Malformed results", held, results)
	}
	for _, id := range ids[:2] {
		if m, _ := state.Load(s, id); !m.Held || !strings.Contains(m.HoldReason, "entry 7") {
			t.Errorf("message = %+v, want it held with a reason that names entry 7", m)
		}
	}
	if n := state.ReadCounts(s); n.Messages != 2 || n.Held != 2 || state.CountDue(s, epoch) != 0 {
		t.Errorf("Count() = %+v, want 2 messages, both held and none due", n)
	}
	if held, _ := SkipPoisonEntry(s, s, 1, 8, 1, entry); len(held) != 0 {
		t.Errorf("second Entry() held %v, want nothing", held)
	}
}

// An undecodable entry is scanned for message IDs.
func TestUndecodableEntryIsScannedForIDs(t *testing.T) {
	s, ids := newStore(t)
	entry := append([]byte{0xff, 0xff}, ids[1]...)
	held, results := SkipPoisonEntry(s, s, 1, 7, 1, append(entry, ids[2]...))
	if len(held) != 1 || held[0].ID != ids[1] || results != nil {
		t.Fatalf("Entry() = held %v, results %v, want only this shard's message held, and no results", held, results)
	}
	if held, results := SkipPoisonEntry(&state.MemoryRows{}, &state.MemoryRows{}, 1, 7, 1, entry); held != nil || results != nil {
		t.Errorf("Entry() on an empty shard = %v, %v, want nil, nil", held, results)
	}
}

// A corrupt row does not affect other messages, and is not partly overwritten.
func TestSkippingOverDamagedRows(t *testing.T) {
	s, ids := newStore(t)
	entry := event.Encode(event.Entry{Groups: []event.Group{
		{ID: ids[0], Events: []event.Event{&event.Released{}}}, {ID: ids[1], Events: []event.Event{&event.Released{}}},
	}})
	s.Set([]byte("s"+ids[0]), []byte{0xff})
	if held, _ := SkipPoisonEntry(s, s, 1, 7, 1, entry); len(held) != 1 || held[0].ID != ids[1] {
		t.Errorf("Entry() held %v, want only the intact message", held)
	}
	if row, _ := s.Get([]byte("s" + ids[0])); !bytes.Equal(row, []byte{0xff}) {
		t.Errorf("corrupt row = %x, want it unchanged", row)
	}
	s.Set([]byte("a"), []byte{0xff})
	before := dump(s)
	if held, results := SkipPoisonEntry(s, s, 1, 8, 1, entry); held != nil || len(results) != 2 || dump(s) != before {
		t.Errorf("Entry() with a corrupt shard row = held %v, results %v, want no holds, 2 results and no changes", held, results)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte("06h0gs1jkg01jze30d67"))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, ids := newStore(t)
		SkipPoisonEntry(s, s, 1, 7, 1, append(b, ids[0]...))
		state.Dump(s) // every row can be read
	})
}
