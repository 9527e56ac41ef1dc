package leader

import (
	"testing"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A node deletes its copy once the history shows the message, so a later withdrawal would lose it.
func TestHandoverIsNotWithdrawnWithoutASecondZone(t *testing.T) {
	s := newShard(t)
	s.leader.opt.Zones = oneZone{}
	g := accepted(1)
	g.Events[0].(*event.Accepted).Rules = []string{event.FallbackQueueMarker}
	if v := s.leader.ProposeOne(t.Context(), g); v.Err != nil || v.Result != state.Applied {
		t.Errorf("ProposeOne() = %+v, want Applied", v)
	}
}
