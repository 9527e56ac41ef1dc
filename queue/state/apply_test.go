package state

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestMessageLifecycle(t *testing.T) {
	s := mapStore{}
	now := time.UnixMilli(1_700_000_000_000).UTC()
	id := mail.NewMessageID(now, 1, [5]byte{1})
	apply := func(at time.Time, events ...event.Event) Result {
		t.Helper()
		b := event.Encode(event.Entry{Term: 2, Groups: []event.Group{{ID: id, At: at, Events: events}}})
		e, err := event.Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		return Apply(s, s, 1, 2, e)[0]
	}
	a := &event.Accepted{ID: id, Size: 5, Content: []byte("hello"), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 2)}}
	if r := apply(now, a); r != Applied {
		t.Fatalf("applying Accepted = %v, want Applied", r)
	}
	if r := apply(now, a); r != Duplicate {
		t.Fatalf("applying Accepted again = %v, want Duplicate", r)
	}
	if rows := DueRows(s, DueRow{}, now, 10); len(rows) != 1 || rows[0].ID != id {
		t.Fatalf("Due() = %v, want only %s", rows, id)
	}
	if r := apply(now, &event.Claimed{Number: 1, Recipients: []uint32{0, 1}}); r != Applied {
		t.Fatalf("applying Claimed = %v, want Applied", r)
	}
	if c := ReadCounts(s); c != (Counts{Messages: 1, InFlight: 1, ContentBytes: 5}) {
		t.Fatalf("Count() = %+v, want 1 message in flight with 5 bytes", c)
	}
	if r := apply(now, &event.Delivered{Recipients: []uint32{0, 1}, Attempt: event.Attempt{Number: 1}}); r != Applied {
		t.Fatalf("applying Delivered = %v, want Applied", r)
	}
	if h, ok := History(s, id); !ok || len(h) != 3 {
		t.Fatalf("History() = %v, want 3 records", h)
	}
	if len(s) != 2 {
		t.Fatalf("rows after completion = %q, want 2", s)
	}
	if r := apply(now, a); r != Duplicate {
		t.Fatalf("applying Accepted after completion = %v, want Duplicate", r)
	}
}
