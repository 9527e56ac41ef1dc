package state

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// The answers about a large message agree with Load in every state, and take a few rows.
func TestProgressOfLargeMessageReadsFewRows(t *testing.T) {
	const last = 4999
	s, id := mapStore{}, messageOf(3)
	everybody := make([]uint32, last+1)
	for n := range everybody {
		everybody[n] = uint32(n)
	}
	later := epoch.Add(time.Hour)
	for i, step := range []struct {
		event event.Event
		tried bool
	}{
		{&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, last+1)}}, true},
		{&event.Deferred{Recipients: everybody, Error: event.ErrorRouting, Due: later}, false},
		{&event.Claimed{Number: 1, Recipients: []uint32{last}}, true},
		{&event.Held{By: "op"}, false},
		{&event.Released{By: "op"}, true},
		{&event.Delivered{Recipients: []uint32{last}, Attempt: event.Attempt{Number: 1}}, false},
		{&event.Held{By: "op", Recipients: everybody[:last]}, false},
		{&event.Removed{By: "op"}, false},
	} {
		entry := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: epoch, Events: []event.Event{step.event}}}}
		if result := Apply(s, s, uint64(i+1), 1, entry); result[0] != Applied {
			t.Fatalf("step %d: %v", i, result)
		}
		r := &counting{mapStore: s}
		m, queued := Load(s, id)
		p, ok := LoadProgress(r, id, last)
		if ok != queued || (ok && !reflect.DeepEqual(p, Progress{m.Recipients[last], m.Held})) {
			t.Errorf("step %d: LoadProgress() = %+v, %t, which differs from Load", i, p, ok)
		}
		if got := IsBeingTried(r, id, epoch); got != step.tried {
			t.Errorf("step %d: IsBeingTried() = %t", i, got)
		}
		if a, at, ok := Acceptance(r, id); !ok || a.ID != id || !at.Equal(epoch) {
			t.Errorf("step %d: Acceptance() returned the time %v and %t", i, at, ok)
		}
		if r.read > 20 {
			t.Errorf("step %d: %d rows were read, want at most 20", i, r.read)
		}
	}
	if _, _, ok := Acceptance(s, messageOf(4)); ok {
		t.Error("Acceptance() found an unknown message")
	}
}

// A loaded message stays usable for delegation when an attempt returns its recipients, but not when it defers them.
func TestDueAmongIgnoresOnlyClaims(t *testing.T) {
	s, id := mapStore{}, messageOf(3)
	both := []uint32{300, 301}
	var m *Message
	for i, step := range []struct {
		event   event.Event
		due     []uint32
		current bool
	}{
		{&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 600)}}, both, true},
		{&event.Claimed{Number: 1, Recipients: both}, nil, true},
		{&event.Returned{Number: 1, Recipients: both[:1], Due: epoch.Add(time.Hour)}, nil, true},
		{&event.Returned{Number: 1, Recipients: both[1:]}, both[1:], true},
		{&event.Deferred{Recipients: both[:1], Error: event.ErrorRouting}, nil, false},
	} {
		entry := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: epoch, Events: []event.Event{step.event}}}}
		if result := Apply(s, s, uint64(i+1), 1, entry); result[0] != Applied {
			t.Fatalf("step %d: %v", i, result)
		}
		if m == nil {
			m, _ = Load(s, id)
		}
		if due, current := DueAmong(s, m, both, epoch); current != step.current || !slices.Equal(due, step.due) {
			t.Errorf("step %d: DueAmong() = %v, %t, want %v, %t", i, due, current, step.due, step.current)
		}
		if got := IsUnchanged(s, m, both); got != (i == 0) {
			t.Errorf("step %d: IsUnchanged() = %t", i, got)
		}
	}
}
