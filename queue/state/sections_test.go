package state

import (
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// A claim that spans sections loses only the recipients that get a result, whether or not their section was
// read.
func TestClaimsSpanSections(t *testing.T) {
	s, a, id := mapStore{}, new(Applier), messageOf(3)
	apply := func(e event.Event) {
		t.Helper()
		g := event.Group{ID: id, At: epoch, Events: []event.Event{e}}
		if r := a.Apply(s, s, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != Applied {
			t.Fatalf("Apply() = %v, want Applied", r)
		}
		checkInvariants(t, s)
	}
	apply(&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 2*recipientsPerSection)}})
	into := make([]event.Child, recipientsPerSection+1)
	apply(&event.Expanded{Recipient: 0, Children: into}) // 769 recipients: one more section, plus one
	all := make([]uint32, 3*recipientsPerSection)
	for i := range all {
		all[i] = uint32(i + 1)
	}
	apply(&event.Claimed{Number: 1, Recipients: all, By: event.Process{Node: "n1", Boot: 1}})
	for _, n := range []uint32{255, 256, 768, 1} {
		apply(&event.Delivered{Recipients: []uint32{n}, Attempt: event.Attempt{Number: 1}})
	}
	apply(&event.Returned{Recipients: []uint32{2}, Number: 1})
	apply(&event.Claimed{Number: 2, Recipients: []uint32{2}})
	apply(&event.Removed{})
}
