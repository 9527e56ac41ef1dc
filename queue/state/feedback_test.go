package state

import (
	"strings"
	"testing"

	"quorumta/queue/event"
)

func TestFeedbackIsBounded(t *testing.T) {
	all := make([]uint32, MaxFeedback)
	for i := range all {
		all[i] = uint32(i)
	}
	history := []Record{{Event: &event.Delivered{Recipients: all}}}
	for n := range uint32(MaxFeedback - 1) {
		history = append(history, Record{Event: &event.BounceReceived{Recipient: n}})
	}
	b := FeedbackOf(history)
	if b.Accept(&event.ComplaintReceived{Recipients: all[:2]}) || !b.Accept(&event.ComplaintReceived{Recipients: all[:1]}) || b.Accept(&event.ComplaintReceived{}) {
		t.Errorf("Accept() does not enforce the limit of %d", MaxFeedback)
	}
	long := strings.Repeat("x", event.MaxFeedbackText+1)
	if !malformedFeedback(&event.BounceReceived{Final: long}) || !malformedFeedback(&event.ComplaintReceived{Type: long}) {
		t.Error("malformedFeedback() accepts an oversized text")
	}
}
