package queue

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func TestOnlyRemovalsAndBouncesNeedLateReturn(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	id := mail.NewMessageID(at, 1, [5]byte{})
	first := []uint32{0}
	for name, c := range map[string]struct {
		end  event.Event
		want bool
	}{
		"returned":  {&event.Returned{Number: 1, Recipients: first}, false},
		"delivered": {&event.Delivered{Recipients: first, Attempt: event.Attempt{Number: 1}}, false},
		"in flight": {&event.Claimed{Number: 2, Recipients: []uint32{1}}, true},
		"dropped":   {&event.Edited{By: "op", Drop: first, ExpectedCount: 2}, true},
		"bounced":   {&event.Bounced{By: "op", Recipients: first}, true},
		"removed":   {&event.Removed{By: "op"}, true},
	} {
		rows := new(state.MemoryRows)
		accepted := &event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 2)}}
		for i, e := range []event.Event{accepted, &event.Claimed{Number: 1, Recipients: first}, c.end} {
			entry := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: at, Events: []event.Event{e}}}}
			if result := state.Apply(rows, rows, uint64(i+1), 1, entry); result[0] != state.Applied {
				t.Fatalf("%s: event %d: %v", name, i, result)
			}
		}
		if got := mayBeInterrupted(rows, id, &event.Returned{Number: 1, Recipients: first}); got != c.want {
			t.Errorf("%s: mayBeInterrupted() = %t", name, got)
		}
	}
}
