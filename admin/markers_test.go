package admin

import (
	"slices"
	"testing"

	"quorumta/queue/event"
)

func TestMarkersAreNotShownAsRules(t *testing.T) {
	e := &event.Accepted{Rules: []string{event.QueueOnlyMarker, "trusted", event.LongLinesMarker}}
	if got := acceptanceDetails(e).Rules; !slices.Equal(got, []string{"trusted"}) || e.Rules[0] != event.QueueOnlyMarker {
		t.Errorf("the API shows the rules %q and the event has %q, want only the policy rule and an unchanged event", got, e.Rules)
	}
}
