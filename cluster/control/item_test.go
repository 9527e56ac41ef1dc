package control_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
)

// The newest items of a name are kept, each says who made it, and nobody overrules one that he
// has not seen.
func TestItems(t *testing.T) {
	m, now := three(t, 7), time.Unix(10_000, 0)
	keep := func(before uint64, text, by string) error {
		events, err := m.Keep(control.Item{Name: "configuration", By: by}, []byte(text), before, 2, now)
		if err == nil {
			m = fold(t, m, events, nil)
		}
		return err
	}
	if err := keep(0, "a", "anna"); err != nil {
		t.Fatal(err)
	}
	first := m.Newest("configuration")
	if first.Number == 0 || first.By != "anna" || first.At != now.Unix() || m.Newest("other").Number != 0 {
		t.Errorf("kept: %+v", first)
	}
	if err := keep(0, "b", "bob"); !errors.Is(err, control.ErrOvertaken) {
		t.Errorf("bob has not seen the first: %v", err)
	}
	if err := errors.Join(keep(first.Number, "b", "bob"), keep(first.Number, "b", "bob")); err != nil || len(m.Items) != 2 {
		t.Errorf("an answer got lost: %v, %+v", err, m.Items)
	}
	if err := keep(m.Newest("configuration").Number, "c", "anna"); err != nil || len(m.Items) != 2 || m.Items[0].By != "bob" {
		t.Errorf("two are kept: %v, %+v", err, m.Items)
	}
	if err := keep(m.Newest("configuration").Number, strings.Repeat("x", control.MostItem+1), "anna"); err == nil {
		t.Error("what does not fit into an entry is kept")
	}
	if _, err := three(t, 6).Keep(control.Item{Name: "x"}, nil, 0, 1, now); err == nil || !strings.Contains(err.Error(), "upgrade finish") {
		t.Errorf("older members would stop at it: %v", err)
	}
	events, _ := m.Keep(control.Item{Name: "x"}, []byte("secret"), 0, 1, now)
	if told := (control.Change{Events: events}).Redacted(); strings.Contains(told, "c2VjcmV0") || !strings.Contains(told, `"kept"`) {
		t.Errorf("the log has %s", told)
	}
}
