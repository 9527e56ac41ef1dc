package fallback

import (
	"testing"

	"quorumta/queue/state"
)

// A replica reports missing content as corrupt only if it still finds the message.
func TestEndedRunHasNoMessage(t *testing.T) {
	f, _, _ := generateFile(t, 1)
	m, rows := f.replay()
	view := runView{rows, &DeliveryRun{Message: m, stored: &message{File: f}}}
	if _, found := state.Load(view, f.accepted.ID); !found {
		t.Fatal("the message is missing during its run")
	}
	view.run.end()
	if _, found := state.Load(view, f.accepted.ID); found {
		t.Error("the message is still there, without its content")
	}
}
