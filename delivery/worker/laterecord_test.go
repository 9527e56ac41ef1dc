package worker

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"quorumta/delivery/outcome"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

func TestLateRecorderReleasesItsMessage(t *testing.T) {
	p := &Pool{o: Options{Now: time.Now}}
	m := &state.Message{Recipients: make([]state.Recipient, 1000)}
	recipients := weak.Make(&m.Recipients[0])
	a := p.NewAttempt(new(leader.Leader), m, []uint32{0})
	record := a.newLateRecorder([]outcome.Verdict{{Outcome: outcome.Deferred}})
	runtime.GC()
	if recipients.Value() != nil {
		t.Error("the recorder keeps the recipients in memory")
	}
	runtime.KeepAlive(record)
}
