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

func TestOperatorActionsAreRecorded(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	ctx := t.Context()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	for _, action := range []Action{ActionHold, ActionHold, ActionRelease, ActionRetry, ActionRemove} {
		if err := h.ApplyAction(ctx, action, id, "op", "test"); err != nil {
			t.Errorf("Operate(%s): %v", action, err)
		}
		if m, ok := o.Message(id); action == ActionHold && (!ok || !m.Held || m.HeldBy != "op" || m.HoldReason != "test") {
			t.Errorf("message after hold = %+v, want held by op with reason test", m)
		}
	}
	want := []event.Kind{event.KindAccepted, event.KindHeld, event.KindReleased, event.KindRetried, event.KindRemoved}
	if k := h.kinds(id); !slices.Equal(k, want) {
		t.Errorf("history %v, want %v", k, want)
	}
	if err := h.ApplyAction(ctx, ActionHold, id, "op", ""); !errors.Is(err, leader.ErrNotFound) {
		t.Errorf("Operate() on a removed message = %v, want ErrNotFound", err)
	}
	if err := h.ApplyAction(ctx, "smash", id, "op", ""); err == nil {
		t.Error("Operate() with an unknown action succeeded, want an error")
	}
	if _, err := h.ApplyActionToAll(ctx, "smash", query.Selection{}, "op", ""); err == nil {
		t.Error("OperateAll() with an unknown action succeeded, want an error")
	}
}

// If a message is delivered while an operation's outcome is unknown, the operation must not report success.
func TestOperationOnDeliveredMessageFails(t *testing.T) {
	actions := map[string]func(h *testQueue, id mail.MessageID) error{
		"bounce": func(h *testQueue, id mail.MessageID) error {
			return h.Bounce(t.Context(), id, &event.Bounced{By: "op"}, nil)
		},
		"reroute": func(h *testQueue, id mail.MessageID) error {
			return h.Reroute(t.Context(), id, []string{"a.example"}, "op", "")
		},
		"edit": func(h *testQueue, id mail.MessageID) error {
			return h.Edit(t.Context(), id, RecipientEdit{Add: []mail.Address{{Local: "c", Domain: "d.example"}}}, "op", "")
		},
		"all": func(h *testQueue, id mail.MessageID) error {
			n, err := h.ApplyActionToAll(t.Context(), ActionRemove, query.Selection{}, "op", "")
			if err == nil && n == 0 {
				return leader.ErrNotFound
			}
			return fmt.Errorf("%d removed, %w", n, err)
		},
	}
	for _, action := range []Action{ActionRemove, ActionHold, ActionRetry} {
		actions[string(action)] = func(h *testQueue, id mail.MessageID) error { return h.ApplyAction(t.Context(), action, id, "op", "") }
	}
	for name, action := range actions {
		t.Run(name, func(t *testing.T) {
			h := open(t, 1, Options{})
			o := h.awaitLeader()
			id := h.submit([]byte("x\r\n"), "a@b.example")
			c, err := o.Claim(t.Context(), id, []uint32{0})
			if err != nil {
				t.Fatal(err)
			}
			var once sync.Once
			h.faults.set(func() {
				h.faults.propose = func(shard uint16, e event.Entry, next func() ([]group.Result, error)) (results []group.Result, err error) {
					once.Do(func() {
						delivered := event.Entry{Term: e.Term, Groups: []event.Group{{ID: id, At: e.Groups[0].At, Events: []event.Event{
							&event.Delivered{Recipients: c.Recipients, Attempt: event.Attempt{Number: c.Number}}}}}}
						if _, err = h.faults.clusterTransport.Propose(t.Context(), shard, e.Term, event.Encode(delivered)); err == nil {
							err = group.ErrUnknownOutcome
						}
					})
					if err != nil {
						return nil, err
					}
					return next()
				}
			})
			if err := action(h, id); !errors.Is(err, leader.ErrNotFound) {
				t.Errorf("operation on a delivered message = %v, want ErrNotFound", err)
			}
		})
	}
}

// A removal whose response was lost succeeds if the retry finds it applied.
func TestOperationWithUnknownOutcomeIsRetried(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	var once sync.Once
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, _ event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			results, err := next()
			once.Do(func() { results, err = nil, group.ErrUnknownOutcome })
			return results, err
		}
	})
	if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	h.shards.stopLeading(1)
	if err := h.ApplyAction(ctx, ActionRemove, id, "op", ""); !errors.Is(err, intake.ErrUnavailable) {
		t.Errorf("Operate() without a leader = %v, want ErrUnavailable", err)
	}
}

func TestListsArePagedInOrderOverAllShards(t *testing.T) {
	h := open(t, 3, Options{CompileFilter: func(expr string) (query.Condition, error) {
		if expr != "big" {
			return nil, fmt.Errorf("unknown name %q", expr)
		}
		return func(m *state.Message, _ query.RecipientCounts) (bool, error) { return m.Accepted.Size > 60, nil }, nil
	}})
	for range 3 {
		h.awaitLeader()
	}
	var ids []mail.MessageID
	for i := range 30 {
		domain := []string{"b.example", "c.example"}[i%2]
		ids = append(ids, h.submit([]byte(strings.Repeat("x", 4*i)), "a@"+domain))
	}
	slices.Sort(ids)
	ctx := t.Context()
	var got []mail.MessageID
	for cursor := ""; ; {
		page, err := h.List(ctx, query.Selection{}, cursor, 7)
		if err != nil || len(page.Messages) > 7 || len(page.Stale) != 0 {
			t.Fatalf("List() = %d messages, stale %v, %v, want at most 7 and no stale shards", len(page.Messages), page.Stale, err)
		}
		for _, m := range page.Messages {
			got = append(got, m.Accepted.ID)
		}
		if cursor = page.Cursor; cursor == "" {
			break
		}
	}
	if !slices.Equal(got, ids) {
		t.Errorf("listed %v, want %v", got, ids)
	}
	if err := h.ApplyAction(ctx, ActionHold, ids[0], "op", ""); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		s query.Selection
		n int
	}{
		{query.Selection{State: "held"}, 1},
		{query.Selection{State: "due"}, 29},
		{query.Selection{State: "deferred"}, 0},
		{query.Selection{Domain: "B.example"}, 15},
		{query.Selection{Sender: "from@a.example"}, 30},
		{query.Selection{Sender: "<>"}, 0},
		{query.Selection{OlderThan: time.Hour}, 0},
		{query.Selection{If: "big"}, 23},
	} {
		page, err := h.List(ctx, c.s, "", 100)
		if err != nil || len(page.Messages) != c.n || page.Cursor != "" {
			t.Errorf("List(%+v) = %d messages, %v, want %d on one page", c.s, len(page.Messages), err, c.n)
		}
	}
	for _, s := range []query.Selection{{State: "odd"}, {If: "bad"}} {
		if _, err := h.List(ctx, s, "", 1); err == nil {
			t.Errorf("List(%+v) succeeded, want an error", s)
		}
	}
	n, err := h.ApplyActionToAll(ctx, ActionRemove, query.Selection{Domain: "c.example"}, "op", "test")
	if totals, _ := h.Count(ctx); err != nil || n != 15 || totals.Total != 15 || totals.Held+totals.Due != 15 {
		t.Errorf("OperateAll() removed %d and left %+v, error %v, want 15 removed and 15 left", n, totals, err)
	}
}

func TestShowFailsForUnknownMessage(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	if _, _, err := h.Show(t.Context(), h.newMessageID(1)); !errors.Is(err, leader.ErrNotFound) {
		t.Errorf("Show() = %v, want ErrNotFound", err)
	}
	if _, _, err := h.Show(t.Context(), h.newMessageID(9)); err == nil {
		t.Error("Show() for a nonexistent shard succeeded, want an error")
	}
}

// A follower gets the history and then all new records, with no gap or duplicate at the transition.
func TestFollowingMissesNothing(t *testing.T) {
	h := open(t, 2, Options{})
	h.awaitLeader()
	h.awaitLeader()
	const count = 60
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var submitting sync.WaitGroup
	defer submitting.Wait()
	submitting.Go(func() {
		for range count {
			if _, err := h.trySubmit([]byte("x\r\n")); err != nil {
				t.Error(err)
			}
		}
	})
	seen := map[mail.MessageID]int{}
	err := h.EachRecord(ctx, "", true, func(r state.Record) bool {
		a, ok := r.Event.(*event.Accepted)
		if !ok || a.Content != nil || r.At.IsZero() || r.Term == 0 {
			t.Errorf("record = %+v, want an Accepted event with time and term but no content", r)
		}
		seen[r.ID]++
		return len(seen) < count
	})
	if err != nil || len(seen) != count {
		t.Fatalf("Events() saw %d messages, error %v, want %d", len(seen), err, count)
	}
	for id, n := range seen {
		if n != 1 {
			t.Errorf("%s was seen %d times, want once", id, n)
		}
	}
	submitting.Wait() // followers are notified just before the state is readable
	n := 0
	if err := h.EachRecord(ctx, "", false, func(state.Record) bool { n++; return true }); err != nil || n != count {
		t.Errorf("Events() returned %d records, %v, want %d", n, err, count)
	}
	n = 0
	if err := h.EachRecord(ctx, "", false, func(state.Record) bool { n++; return n < 3 }); err != nil || n != 3 {
		t.Errorf("Events() stopped after %d records, %v, want 3", n, err)
	}
}

func TestFollowingOneMessage(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	var kinds []event.Kind
	err := h.EachRecord(t.Context(), id, true, func(r state.Record) bool {
		kinds = append(kinds, r.Event.Kind())
		if len(kinds) == 1 {
			h.submit([]byte("other\r\n"), "a@b.example")
			if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
				t.Error(err)
			}
		}
		return len(kinds) < 2
	})
	if err != nil || !slices.Equal(kinds, []event.Kind{event.KindAccepted, event.KindRemoved}) {
		t.Errorf("Events() = %v, %v, want Accepted and Removed", kinds, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := h.EachRecord(ctx, id, true, func(state.Record) bool { return true }); err != nil {
		t.Errorf("Events() after cancellation = %v, want nil", err)
	}
}
