package sendapi

import (
	"fmt"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Converting the events of a mailing lists its recipients once, and not for each record.
func TestEventsOfMailingShareTheirHistory(t *testing.T) {
	allocations := func(n int) float64 {
		accepted := &event.Accepted{ID: "mailing"}
		history := []state.Record{{ID: accepted.ID, Event: accepted}}
		for i := range n {
			to := mail.Address{Local: fmt.Sprint("m", i), Domain: "list.example"}
			accepted.Envelope.Recipients = append(accepted.Envelope.Recipients, mail.Recipient{Address: to})
			history = append(history, state.Record{ID: accepted.ID, Event: &event.Deferred{Recipients: []uint32{uint32(i)}}})
		}
		page := make([]query.ApplicationEvent, n)
		for i := range page {
			page[i] = query.ApplicationEvent{History: history, Record: i + 1}
		}
		return testing.AllocsPerRun(1, func() {
			if got := toEventList(page); len(got) != n || got[n-1].Recipient != fmt.Sprintf("m%d@list.example", n-1) {
				t.Fatalf("got %d events, want one for each of the %d recipients", len(got), n)
			}
		})
	}
	if small, large := allocations(100), allocations(1000); large > 15*small {
		t.Errorf("ten times the events take %.0f times the allocations", large/small)
	}
}
