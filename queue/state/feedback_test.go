package state

import (
	"strings"
	"testing"

	"quorumta/queue/event"
)

func TestFeedbackIsBounded(t *testing.T) {
	all := make([]uint32, maxFeedback)
	for i := range all {
		all[i] = uint32(i)
	}
	history := []Record{{Event: &event.Delivered{Recipients: all}}}
	for n := range uint32(maxFeedback - 1) {
		history = append(history, Record{Event: &event.BounceReceived{Recipient: n}})
	}
	b := NewFeedbackFilter(history)
	if b.Accept(&event.ComplaintReceived{Recipients: all[:2]}) ||
		!b.Accept(&event.ComplaintReceived{Recipients: all[:1]}) || b.Accept(&event.ComplaintReceived{}) {
		t.Errorf("Accept() does not enforce the limit of %d", maxFeedback)
	}
	long := strings.Repeat("x", event.MaxFeedbackText+1)
	if !isMalformedFeedback(&event.BounceReceived{FinalAddress: long}) || !isMalformedFeedback(&event.ComplaintReceived{Type: long}) {
		t.Error("malformedFeedback() accepts an oversized text")
	}
}
