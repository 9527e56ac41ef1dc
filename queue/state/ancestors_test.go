package state

import (
	"fmt"
	"reflect"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// A router's settings for a recipient are inherited by all its descendants.
func TestHandlingComesFromAncestors(t *testing.T) {
	s, id := mapStore{}, messageOf(3)
	owner := mail.Address{Local: "owner", Domain: "x"}
	for i, e := range []event.Event{
		&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 20)}},
		&event.Expanded{
			Recipient: 19, Children: []event.Child{{}, {}, {SkipHandling: true}}, Router: "aliases", Handling: mail.Handling{Data: "a", Add: []string{"X: 1"}},
		},
		&event.Expanded{Recipient: 21, Children: make([]event.Child, 1), Router: "lists", Handling: mail.Handling{ErrorsTo: &owner, Add: []string{"Y: 2"}}},
		&event.Expanded{Recipient: 23, Children: make([]event.Child, 1)},
	} {
		g := event.Group{ID: id, At: epoch, Events: []event.Event{e}}
		if r := Apply(s, s, uint64(i+1), 1, event.Entry{Term: 1, Groups: []event.Group{g}}); r[0] != Applied {
			t.Fatalf("Apply() = %v, want Applied", r)
		}
		checkInvariants(t, s)
	}
	m, _ := Load(s, id)
	if got := fmt.Sprint(m.Ancestors(24), m.Ancestors(20), m.Ancestors(0)); got != "[23 21 19] [19] []" {
		t.Errorf("Ancestors() = %s, want [23 21 19] [19] []", got)
	}
	want := mail.Handling{ErrorsTo: &owner, Data: "a", Add: []string{"X: 1", "Y: 2"}}
	if got := m.Handling(24); !reflect.DeepEqual(got, want) {
		t.Errorf("Handling(24) = %+v, want %+v", got, want)
	}
	if got := m.Handling(20); !reflect.DeepEqual(got, mail.Handling{Data: "a", Add: []string{"X: 1"}}) {
		t.Errorf("Handling(20) = %+v, want only the first router's settings", got)
	}
	if !m.Handling(22).IsZero() {
		t.Error("a recipient marked Apart inherited its siblings' handling")
	}
	if !m.Handling(19).IsZero() {
		t.Error("the alias itself has a handling")
	}
}

// A rule's settings for a recipient come before those of routers, and apply to all its descendants, including
// those marked SkipHandling.
func TestTreatmentsAreInherited(t *testing.T) {
	s, id := mapStore{}, messageOf(3)
	mark := event.PolicyAction{Rule: "mark", Handling: mail.Handling{Add: []string{"X: 1"}, Vars: mail.Vars{{Name: "a", Text: "1"}, {Name: "b", Text: "1"}}}}
	junk := event.PolicyAction{Rule: "junk", Recipients: []uint32{1}, Handling: mail.Handling{Vars: mail.Vars{{Name: "a", Text: "2"}}}}
	for i, e := range []event.Event{
		&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 2)}, PolicyActions: []event.PolicyAction{mark, junk}},
		&event.Expanded{Recipient: 1, Children: []event.Child{{}, {SkipHandling: true}}, Router: "aliases", Handling: mail.Handling{Add: []string{"Y: 2"}}},
		&event.Edited{Add: make([]event.Addition, 1), ExpectedCount: 4},
	} {
		g := event.Group{ID: id, At: epoch, Events: []event.Event{e}}
		if r := Apply(s, s, uint64(i+1), 1, event.Entry{Term: 1, Groups: []event.Group{g}}); r[0] != Applied {
			t.Fatalf("Apply() = %v, want Applied", r)
		}
	}
	m, _ := Load(s, id)
	for n, want := range []string{"[X: 1] 11", "[X: 1] 21", "[X: 1 Y: 2] 21", "[X: 1] 21", "[X: 1] 11"} {
		h := m.Handling(uint32(n))
		if got := fmt.Sprint(h.Add, " ", h.Vars.Get("a"), h.Vars.Get("b")); got != want {
			t.Errorf("Handling(%d) = %s, want %s", n, got, want)
		}
	}
}
