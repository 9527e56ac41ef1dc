package site

import (
	"fmt"
	"testing"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/state"
)

func TestStaleReadsOneRecipientUntilTheMailIsGone(t *testing.T) {
	s := New(Options{}).Site(route.Target{Key: "mx"}, Origin{})
	for i := range 100 {
		s.RecordFailure(queuedFor(fmt.Sprint(i)), 0, Undelivered{})
	}
	waiting := &state.Recipient{Phase: state.Pending}
	for _, x := range []struct {
		recipient *state.Recipient
		stale     bool
		reads     int
	}{{waiting, false, 1}, {waiting, false, 1}, {nil, true, maxWaiters}, {nil, true, 0}} {
		reads := 0
		stale := s.IsStale(func(mail.MessageID, uint32) *state.Recipient {
			reads++
			return x.recipient
		})
		if stale != x.stale || reads != x.reads {
			t.Errorf("Stale() = %t after %d reads, want %t after %d", stale, reads, x.stale, x.reads)
		}
	}
}
