package state

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/state/rowcache"
)

// However failures, resends and the retention periods interleave, an undelivered message keeps its content
// and history, no content is orphaned, and replicas agree.
func TestRandomFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &historian{t: t, s: mapStore{}, now: epoch.Add(48 * time.Hour), term: 1}
		var steps []step
		for n := range 60 {
			h.now = h.now.Add(time.Duration(rapid.IntRange(0, 12).Draw(t, "hours")) * time.Hour)
			st := step{decided: 1, term: 1, group: event.WithKeepFailed(h.failureGroup(n), h.chance(60, "keep failed"))}
			st.group.At = h.now
			steps = append(steps, st)
			h.apply(st)
			checkUndelivered(t, h.s)
		}
		if other, _ := replay(t, steps, &rowcache.Cache{}); !h.s.equal(other) {
			t.Fatalf("two members differ:\n%s\n%s", Dump(h.s), Dump(other))
		}
	})
}

// failureGroup generates group n of a history. The first ones accept the messages that the others are about.
func (h *historian) failureGroup(n int) event.Group {
	const messages = 3
	a := &event.Accepted{ID: mail.NewMessageID(h.now, 1, [5]byte{1, byte(n)}), Content: []byte("123"), Size: 3}
	a.Envelope = mail.Envelope{From: mail.Address{Local: "a", Domain: "a.example"}, Recipients: make([]mail.Recipient, 2)}
	if n < messages {
		a.ID = messageOf(n)
		a.RetainContent = h.chance(50, "keep")
		a.OwnClient = h.chance(70, "own")
		return event.Group{ID: a.ID, Events: []event.Event{a}}
	}
	id := messageOf(rapid.IntRange(0, messages-1).Draw(h.t, "message"))
	a.Cause = id
	recipients := []uint32{rapid.Uint32Range(0, 1).Draw(h.t, "recipient")}
	groups := []event.Group{
		event.LinkReports(event.Group{ID: id, Events: []event.Event{&event.Failed{Recipients: recipients}, a}}, true),
		event.LinkReports(event.Group{ID: id, Events: []event.Event{&event.Bounced{}, a}}, true),
		{Events: []event.Event{&event.Discarded{Before: h.now}}},
		{Events: []event.Event{&event.Discarded{Before: h.now, Failed: true}}},
		{ID: id, Events: []event.Event{&event.Failed{Recipients: recipients}}},
		{ID: id, Events: []event.Event{&event.Dismissed{By: "op"}}},
		{ID: a.ID, Events: []event.Event{&event.Resent{OriginalID: id, CopyID: a.ID, Recipients: recipients, RejectIfResent: true}, a}},
		{ID: id, Events: []event.Event{&event.Removed{}}},
		{ID: id, Events: []event.Event{&event.Dismissed{}}},
	}
	for _, day := range HistoryDays(h.s) {
		groups = append(groups, event.Group{Events: []event.Event{&event.Pruned{Day: day}}})
	}
	for _, b := range PendingBounces(h.s, id) {
		groups = append(groups, event.Group{ID: id, Events: []event.Event{&event.BounceCompleted{Bounce: b.ID, Delivered: h.chance(30, "delivered")}}})
	}
	return groups[rapid.IntRange(0, len(groups)-1).Draw(h.t, "group")]
}

// checkUndelivered compares the rows and counters of undelivered messages with each other.
func checkUndelivered(t failer, s mapStore) {
	t.Helper()
	var counts UndeliveredCounts
	unowned := 0
	s.Scan([]byte{keys.PendingBounce}, []byte{keys.PendingBounce + 1}, func(_, _ []byte) bool { unowned++; return true })
	EachUndelivered(s, "", func(u Undelivered) bool {
		counts.Messages++
		counts.DeadLetters += boolToCount(u.IsDeadLetter())
		bounces := map[bool]uint32{}
		for _, b := range PendingBounces(s, u.ID) {
			bounces[b.Failed]++
			unowned--
		}
		_, hasContent := Content(s, u.ID, 0)
		_, hasHistory := History(s, u.ID)
		if !hasContent || !hasHistory || len(bounces) == 0 || bounces[true] != u.Failed || bounces[false] != u.Waiting {
			t.Fatalf("%+v has content: %t, history: %t, bounces by failure: %v", u, hasContent, hasHistory, bounces)
		}
		return true
	})
	EachFailedAfter(s, RetainedContent{}, func(k RetainedContent) bool {
		if _, queued := Load(s, k.ID); queued != (k.CompletedAt.UnixMilli() == 0) {
			t.Fatalf("the index of failed mail lists %+v; queued: %t", k, queued)
		}
		return true
	})
	if got := CountUndelivered(s); got != counts || unowned != 0 {
		t.Fatalf("the counters are %+v, a scan counts %+v and %d orphaned bounces", got, counts, unowned)
	}
}
