package queue

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/kv"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// restored returns a queue with count messages that are suspended as if restored from a backup.
func restored(t *testing.T, o Options, count int) (*testQueue, *leader.Leader, []mail.MessageID) {
	h := open(t, 1, o)
	leader := h.awaitLeader()
	var ids []mail.MessageID
	for range count {
		ids = append(ids, h.submit([]byte("x\r\n"), "a@b.example"))
	}
	suspended := &event.Suspended{By: "restore", Backup: time.UnixMilli(1000).UTC()}
	if v := leader.Propose(t.Context(), []event.Group{{Events: []event.Event{suspended}}})[0]; v.Err != nil || !v.Result.OK() {
		t.Fatalf("Propose(Suspended) = %+v, want OK", v)
	}
	return h, leader, ids
}

func TestRestoredMailWaitsUntilItIsResumed(t *testing.T) {
	h, o, ids := restored(t, Options{}, 3)
	now := h.submit([]byte("x\r\n"), "a@b.example")
	if rows := waitDue(t, o, 1); len(rows) != 1 || rows[0].ID != now {
		t.Errorf("Due() = %v, want only the new message", rows)
	}
	if _, err := o.Claim(t.Context(), ids[0], []uint32{0}); !errors.Is(err, leader.ErrStale) {
		t.Errorf("Claim() of a restored message = %v, want ErrStale", err)
	}
	n, err := h.Count(t.Context())
	if err != nil || n.Total != 4 || n.Restored != 3 || n.Held != 3 || n.Due != 1 || len(n.Suspended) != 1 || n.Suspended[0].By != "restore" {
		t.Errorf("Count() = %+v, %v, want 3 restored and held, 1 due, and one suspension by restore", n, err)
	}
	if m, _, err := h.Show(t.Context(), ids[0]); err != nil || !m.Suspended || query.State(m, h.clock.Now()) != "held" {
		t.Errorf("Show() = %+v, %v, want a suspended message in state held", m, err)
	}
	page, err := h.List(t.Context(), query.Selection{Restored: true}, "", 10)
	if err != nil || len(page.Messages) != 3 {
		t.Errorf("List(Restored) = %d messages, %v, want 3", len(page.Messages), err)
	}
	// Resume one message, then a selection, then all.
	if err := h.ApplyAction(t.Context(), ActionResume, ids[0], "op", ""); err != nil {
		t.Fatal(err)
	}
	waitDue(t, o, 2)
	if n, err := h.ApplyActionToAll(t.Context(), ActionResume, query.Selection{Restored: true, Domain: "c.example"}, "op", ""); n != 0 || err != nil {
		t.Errorf("OperateAll() with a selection that matches nothing = %d, %v, want 0", n, err)
	}
	changed := o.Changed()
	if err := h.Resume(t.Context(), "op"); err != nil {
		t.Fatal(err)
	}
	<-changed
	waitDue(t, o, 4)
	if err := h.Resume(t.Context(), "op"); err != nil {
		t.Errorf("second Resume() = %v, want nil", err)
	}
	if n, err = h.Count(t.Context()); err != nil || n.Restored != 0 || n.Held != 0 || n.Due != 4 || n.Suspended != nil {
		t.Errorf("Count() after Resume() = %+v, %v, want 4 due and none suspended", n, err)
	}
}

// An event that a member may not know is not proposed.
func TestEventsAboveFormatVersionAreNotProposed(t *testing.T) {
	h := open(t, 1, Options{FormatVersion: func() int { return formatversion.Released - 1 }})
	o := h.awaitLeader()
	id := h.newMessageID(1)
	v := o.Propose(t.Context(), []event.Group{{ID: id, Events: []event.Event{&event.Resumed{}}}})[0]
	if !v.NotProposed() || !errors.Is(v.Err, leader.ErrTooNew) {
		t.Errorf("Propose() = %+v, want not proposed with ErrTooNew", v)
	}
	h.faults.set(func() {
		for _, e := range h.faults.entries {
			if has(e, event.KindResumed) {
				t.Error("a Resumed event was proposed")
			}
		}
	})
}

// The leader serves resume requests from other nodes.
func TestLeaderServesResumeRequests(t *testing.T) {
	h, o, _ := restored(t, Options{}, 1)
	if a, err := h.serveResume(t.Context(), resumeRequest{Shard: 2}); err != nil || a.Result != 0 {
		t.Errorf("serveResume() for a shard not led here = %+v, %v, want no result", a, err)
	}
	if a, err := h.serveResume(t.Context(), resumeRequest{Shard: 1, By: "op"}); err != nil || a.Result != state.Applied {
		t.Errorf("serveResume() = %+v, %v, want Applied", a, err)
	}
	waitDue(t, o, 1)
}

func TestSharedEntriesNeedValidKeys(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	for _, key := range []string{"", strings.Repeat("k", event.MaxEntryKeyBytes+1)} {
		if err := h.SetEntry(t.Context(), key, "", time.Time{}); !errors.Is(err, kv.ErrTooLong) {
			t.Errorf("Note() with an invalid key = %v, want ErrTooLong", err)
		}
	}
	if err := h.SetEntry(t.Context(), "key", "other", time.Time{}); err != nil {
		t.Error(err)
	}
}
