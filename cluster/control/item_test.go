package control_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
)

// The newest versions of an item are retained with their author, and a concurrent update cannot overwrite an
// unseen one.
func TestItemsAreVersionedAndRetained(t *testing.T) {
	m, now := threeMemberMap(t, 7), time.Unix(10_000, 0)
	keep := func(before uint64, text, by string) error {
		events, err := m.StoreItem(control.Item{Name: "configuration", By: by}, []byte(text), before, 2, now)
		if err == nil {
			m = applyDecision(t, m, events, nil)
		}
		return err
	}
	if err := keep(0, "a", "anna"); err != nil {
		t.Fatal(err)
	}
	first := m.NewestItem("configuration")
	if first.Number == 0 || first.By != "anna" || first.At != now.Unix() || m.NewestItem("other").Number != 0 {
		t.Errorf("Newest() = %+v, want a numbered item by anna with the current time", first)
	}
	if err := keep(0, "b", "bob"); !errors.Is(err, control.ErrVersionConflict) {
		t.Errorf("StoreItem() with an outdated predecessor = %v, want ErrOvertaken", err)
	}
	if err := errors.Join(keep(first.Number, "b", "bob"), keep(first.Number, "b", "bob")); err != nil || len(m.Items) != 2 {
		t.Errorf("repeated StoreItem() = %v with items %+v, want nil and two items", err, m.Items)
	}
	if err := keep(m.NewestItem("configuration").Number, "c", "anna"); err != nil || len(m.Items) != 2 || m.Items[0].By != "bob" {
		t.Errorf("third StoreItem() = %v with items %+v, want the newest two", err, m.Items)
	}
	if err := keep(m.NewestItem("configuration").Number, strings.Repeat("x", control.MaxItemBytes+1), "anna"); err == nil {
		t.Error("StoreItem() of oversized content succeeded, want an error")
	}
	events, _ := m.StoreItem(control.Item{Name: "x"}, []byte("secret"), 0, 1, now)
	if redacted := (control.Change{Events: events}).Redacted(); strings.Contains(redacted, "c2VjcmV0") || !strings.Contains(redacted, `"kept"`) {
		t.Errorf("Redacted() = %s, want the event without its content", redacted)
	}
}
