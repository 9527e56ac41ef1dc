package worker

import (
	"testing"

	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/event"
)

// A server may use the discard transport's words.
func TestOnlyTheDiscardTransportIsLoggedAsDropped(t *testing.T) {
	verdict := &outcome.Verdict{Outcome: outcome.Delivered, Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: event.DiscardText}}
	for host, want := range map[string]string{"": "dropped", "mx.example": "delivered"} {
		var a Attempt
		a.Host = host
		if got := a.outcomeName(verdict); got != want {
			t.Errorf("outcomeName() for the host %q = %q, want %q", host, got, want)
		}
	}
}
