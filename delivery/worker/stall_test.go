package worker

import (
	"testing"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/queue/state"
)

func TestStalledAttemptsPause(t *testing.T) {
	var s stalls
	a := &outcome.Attempt{Message: &state.Message{Recipients: make([]state.Recipient, 2)}}
	returned := []outcome.Verdict{{Outcome: outcome.Returned}}
	attempts := 0
	for now, end := time.Unix(0, 0), time.Unix(3600, 0); now.Before(end) && attempts < 1000; attempts++ {
		a.Pause = s.pause(a, returned)
		now = outcome.Rules{}.Schedule(a, returned, now)
	}
	if attempts > 80 {
		t.Errorf("got %d attempts in an hour, want at most 80", attempts)
	}
	for i := range 100 {
		if s.pause(a, []outcome.Verdict{{Outcome: outcome.Returned}, {Recipient: 1, Outcome: outcome.Delivered}}) != 0 {
			t.Fatal("an attempt that delivered to one recipient causes a pause")
		}
		a.Message.Recipients[0].Tries = uint32(i + 1)
		if s.pause(a, returned) != 0 {
			t.Fatal("one failover in each scheduled retry causes a pause")
		}
	}
}
