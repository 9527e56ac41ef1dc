package query

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// acceptMailing accepts a message of the application "shop" whose history exceeds maxChunkBytes.
func (n *nodes) acceptMailing() mail.MessageID {
	a := &event.Accepted{ID: mail.NewMessageID(time.Now(), 1, [5]byte{1}), Application: event.Application{Name: "shop"}, Size: 1, Content: []byte("x")}
	for i := range maxChunkBytes / 200 {
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: mail.Address{Local: fmt.Sprintf("%0200d", i), Domain: "list.example"}})
	}
	events := []event.Event{a}
	for i := range uint32(10) {
		events = append(events, &event.Deferred{Recipients: []uint32{i}, Error: event.ErrorRouting})
	}
	n.apply(a.ID, events...)
	return a.ID
}

func TestMailingIsShownToOldAndNewNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		id := n.acceptMailing()
		want, _ := state.Load(n.state, id)
		if got, _, _, err := n.b.Show(t.Context(), id); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Show() on another node differs from the stored message; error %v", err)
		}
		if old, err := n.a.serveShow(t.Context(), showRequest{ID: id}); err != nil || old.Message == nil {
			t.Errorf("the response to an older version lacks the message; error %v", err)
		}
	})
}

// Each page includes the whole history, so it must not end after one event.
func TestEventsOfMailingShareOnePage(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		n.acceptMailing()
		events, err := n.b.ApplicationEvents(t.Context(), "shop", map[uint16]state.ApplicationCursor{}, time.Time{}, 100)
		if err != nil || len(events) != 11 {
			t.Errorf("ApplicationEvents() returned %d events and the error %v, want all 11", len(events), err)
		}
	})
}
