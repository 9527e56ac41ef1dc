package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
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

func TestAddedRecipientSharesTheHold(t *testing.T) {
	withFailures(t, Options{}, func(t *testing.T, h failingQueue) {
		add := func(id mail.MessageID, want string) {
			t.Helper()
			h.must(h.Edit(t.Context(), id, *parseRequest("+new@c.example"), "op", ""))
			if got := h.describeRecipients(id); got != want {
				t.Errorf("the recipients are %q, want %q", got, want)
			}
		}
		release := func(id mail.MessageID, privileged bool, want string) {
			t.Helper()
			c := Change{Action: ActionRelease, By: "op", KeepQuarantine: func(*state.Message) bool { return !privileged }}
			_, err := h.ChangeOne(t.Context(), c, id, query.Selection{})
			h.must(err)
			if got := h.describeRecipients(id); got != want {
				t.Errorf("after the release, the recipients are %q, want %q", got, want)
			}
		}
		quarantined, err := h.commit(treatedSubmission())
		h.must(err)
		add(quarantined, "pending held held")
		release(quarantined, false, "pending held held")
		release(quarantined, true, "pending pending pending")

		each, one := h.deferTwo(), h.deferTwo()
		h.must(h.Hold(t.Context(), each, []uint32{0, 1}, "op", ""))
		add(each, "held held held")
		release(each, false, "deferred deferred pending")
		h.must(h.Hold(t.Context(), one, []uint32{0}, "op", ""))
		add(one, "held deferred pending")
	})
}

func TestOversizedChangeIsRefusedAtOnce(t *testing.T) {
	withFailures(t, Options{}, func(t *testing.T, h failingQueue) {
		id := h.deferTwo()
		reason := strings.Repeat("x", group.MaxEntry)
		for _, err := range []error{
			h.ApplyAction(t.Context(), ActionHold, id, "op", reason),
			h.Edit(t.Context(), id, *parseRequest("+new@c.example"), "op", reason),
			h.Bounce(t.Context(), id, &event.Bounced{By: "op", Reason: reason}, nil),
		} {
			if !errors.Is(err, ErrRefused) || errors.Is(err, intake.ErrUnavailable) {
				t.Errorf("got %v, want ErrRefused", err)
			}
		}
	})
}
