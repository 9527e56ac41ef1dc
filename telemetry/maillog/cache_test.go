package maillog

import (
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func TestOtherMailDoesNotEvictLargeMailing(t *testing.T) {
	reloads := 0
	c := messageCache{history: func(mail.MessageID) []state.Record {
		reloads++
		return nil
	}}
	accept := func(n byte, recipients int) mail.MessageID {
		id := mail.NewMessageID(time.UnixMilli(1.8e12), 1, [5]byte{n})
		c.stateAfter(state.Record{ID: id, Event: &event.Accepted{Envelope: mail.Envelope{Recipients: make([]mail.Recipient, recipients)}}})
		return id
	}
	mailing := accept(0, maxCached+1)
	for n := range byte(50) {
		accept(n+1, 1)
		c.stateAfter(state.Record{ID: mailing, Event: &event.Failed{Recipients: []uint32{uint32(n)}}})
	}
	if reloads > 0 {
		t.Errorf("the history of the mailing was read %d times, want never", reloads)
	}
	for n := range byte(maxCached / maxWeight) {
		accept(n+100, maxWeight)
	}
	if c.all[mailing] != nil {
		t.Error("the cache has exceeded its limit")
	}
}
