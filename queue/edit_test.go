package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
)

func recipient(local string) mail.Address { return mail.Address{Local: local, Domain: "b.example"} }

// An edit whose response was lost is applied once. An edit planned against an outdated recipient list is
// planned again.
func TestRecipientsAreEditedOnce(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	var lost sync.Once
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if _, ok := e.Groups[0].Events[0].(*event.Edited); !ok {
				return next()
			}
			results, err := next()
			lost.Do(func() { results, err = nil, group.ErrUnknownOutcome })
			return results, err
		}
	})
	w := RecipientEdit{Add: []mail.Address{recipient("b")}, Replace: []Replacement{{Old: recipient("a"), New: recipient("c")}}}
	if err := h.Edit(t.Context(), id, w, "op", "test"); err != nil {
		t.Fatal(err)
	}
	m, _ := o.Message(id)
	var to []string
	for _, r := range m.Recipients {
		to = append(to, r.Address.Local+" "+r.Phase.String())
	}
	if want := []string{"a expanded", "c pending", "b pending"}; !slices.Equal(to, want) {
		t.Errorf("recipients after Edit() = %q, want %q", to, want)
	}
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if err := h.Edit(t.Context(), id, RecipientEdit{Add: []mail.Address{recipient(fmt.Sprint(i))}}, "op", ""); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if m, _ := o.Message(id); len(m.Recipients) != 3+8 {
		t.Errorf("got %d recipients after 8 concurrent additions, want 11", len(m.Recipients))
	}
	rest := RecipientEdit{Drop: []mail.Address{recipient("b"), recipient("c")}}
	for i := range 8 {
		rest.Drop = append(rest.Drop, recipient(fmt.Sprint(i)))
	}
	if err := h.Edit(t.Context(), id, rest, "op", "enough"); err != nil {
		t.Fatal(err)
	}
	want := append([]event.Kind{event.KindAccepted}, slices.Repeat([]event.Kind{event.KindEdited}, 1+8+1)...)
	if k := h.kinds(id); !slices.Equal(k, want) {
		t.Errorf("history %v, want %v", k, want)
	}
	if err := h.Edit(t.Context(), id, w, "op", ""); !errors.Is(err, leader.ErrNotFound) {
		t.Errorf("Edit() of a completed message = %v, want ErrNotFound", err)
	}
	id = h.submit([]byte("x\r\n"), "a@b.example")
	h.shards.stopLeading(1)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	if err := h.Edit(ctx, id, w, "op", ""); err == nil {
		t.Error("Edit() without a leader succeeded, want an error")
	}
}

// Editing fails until the upgrade is finalized. Rerouting works without a reason, which older members support.
func TestEditRequiresFinalizedUpgrade(t *testing.T) {
	h := open(t, 1, Options{FormatVersion: func() int { return 2 }})
	h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	if err := h.Edit(t.Context(), id, RecipientEdit{Drop: []mail.Address{recipient("a")}}, "op", ""); !errors.Is(err, leader.ErrTooNew) {
		t.Errorf("Edit() = %v, want ErrTooNew", err)
	}
	if err := h.Reroute(t.Context(), id, []string{"h"}, "op", "a reason"); !errors.Is(err, leader.ErrTooNew) {
		t.Errorf("Reroute() with a reason = %v, want ErrTooNew", err)
	}
	if n, err := h.countChanged(t.Context(), Change{Action: ActionReroute, Hosts: []string{"h"}, By: "op"}, query.Selection{Domain: "b.example"}); err != nil || n != 1 {
		t.Errorf("countChanged(reroute) = %d, %v, want 1", n, err)
	}
}
