package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// appShard is a shard with messages from applications.
type appShard struct {
	t     *testing.T
	s     mapStore
	index uint64
}

func (f *appShard) apply(at time.Time, id mail.MessageID, events ...event.Event) Result {
	f.t.Helper()
	f.index++
	return Apply(f.s, f.s, f.index, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: at, Events: events}}})[0]
}

// accept applies an application's message with an idempotency key.
func (f *appShard) accept(at time.Time, application, key string) (mail.MessageID, Result) {
	f.t.Helper()
	a := &event.Accepted{
		ID: mail.NewMessageID(at, 1, [5]byte{3: byte(f.index >> 8), 4: byte(f.index)}), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)},
		Application: event.Application{Name: application, KeyRetention: 7 * 24 * time.Hour},
	}
	copy(a.DedupKey[:], key)
	return a.ID, f.apply(at, a.ID, a)
}

// events lists up to most of the application's events after a position.
func (f *appShard) events(application string, after ApplicationCursor, limit int) (list []string, end ApplicationCursor) {
	end = ApplicationEvents(f.s, application, after, 0, func(_ ApplicationCursor, id mail.MessageID, n uint32) bool {
		h, ok := History(f.s, id)
		if !ok || int(n) >= len(h) {
			f.t.Errorf("%s has no record %d", id, n)
			return false
		}
		list = append(list, fmt.Sprint(id, " ", h[n].Event.Kind()))
		return len(list) < limit
	})
	return list, end
}

// An application gets every event of its mail once and in order, whatever the page size.
func TestApplicationGetsEachEventOnceInOrder(t *testing.T) {
	f := &appShard{t: t, s: mapStore{}}
	day := keys.DayEnd(keys.DayOf(epoch))
	var want []string
	var last mail.MessageID
	for i := range 6 {
		at := day.Add(time.Duration(i) * 9 * time.Hour)
		other, _ := f.accept(at, "other", fmt.Sprint("other ", i))
		id, r := f.accept(at, "shop", fmt.Sprint(i))
		if r != Applied {
			t.Fatalf("accept() = %v, want Applied", r)
		}
		want = append(want, fmt.Sprint(id, " accepted"))
		if i%2 == 0 {
			f.apply(at, id, &event.Held{By: "op"}, &event.Removed{By: "op"})
			want = append(want, fmt.Sprint(id, " held"), fmt.Sprint(id, " removed"))
		}
		f.apply(at, other, &event.Removed{By: "op"})
		last = id
	}
	for _, limit := range []int{1, 2, 100} {
		var all []string
		var at ApplicationCursor
		for {
			subset, end := f.events("shop", at, limit)
			if len(subset) == 0 {
				break
			}
			if !at.Before(end) {
				t.Fatalf("the position %+v is not after %+v", end, at)
			}
			all, at = append(all, subset...), end
		}
		if !slices.Equal(all, want) {
			t.Errorf("events with page size %d = %q, want %q", limit, all, want)
		}
		f.apply(day.Add(60*time.Hour), last, &event.Retried{By: "op", Due: day})
		if more, _ := f.events("shop", at, 100); len(more) != 1 {
			t.Errorf("new events = %q, want one", more)
		}
		want = append(want, fmt.Sprint(last, " retried"))
	}
	if none, _ := f.events("nobody", ApplicationCursor{}, 1); len(none) != 0 {
		t.Errorf("events of an unknown application = %q, want none", none)
	}
	pruned := keys.DayOf(day)
	if r := f.apply(day.Add(72*time.Hour), "", &event.Pruned{Day: pruned}); r != Applied {
		t.Fatalf("applying Pruned = %v, want Applied", r)
	}
	if since := FirstApplicationEventDay(f.s); since != pruned+1 {
		t.Errorf("FirstApplicationEventDay() = %d, want the day after %d", since, pruned)
	}
	if left, _ := f.events("shop", ApplicationCursor{}, 100); len(left) == 0 || len(left) >= len(want) {
		t.Errorf("%d of %d events are left after pruning, want some but not all", len(left), len(want))
	}
}

// A client that has seen every event has missed nothing, however long the shard then stays idle, even if that
// day is pruned.
func TestIdleCursorSurvivesPruning(t *testing.T) {
	f := &appShard{t: t, s: mapStore{}}
	day := keys.DayEnd(keys.DayOf(epoch))
	_, before := f.events("shop", ApplicationCursor{}, 100)
	id, _ := f.accept(day, "shop", "a")
	other, _ := f.accept(day.Add(time.Hour), "other", "b")
	if IsCursorExpired(f.s, before) || !IsCursorExpired(f.s, ApplicationCursor{Day: 5, Index: 1, N: 1}) {
		t.Error("IsCursorExpired() must be false for a position from before the first event, and true for an older day")
	}
	f.apply(day.Add(time.Hour), id, &event.Removed{By: "op"})
	_, seen := f.events("shop", ApplicationCursor{}, 1)
	f.apply(day.Add(2*time.Hour), other, &event.Removed{By: "op"})
	_, end := f.events("shop", seen, 100)
	if r := f.apply(day.Add(72*time.Hour), "", &event.Pruned{Day: keys.DayOf(day)}); r != Applied {
		t.Fatalf("applying Pruned = %v, want Applied", r)
	}
	if IsCursorExpired(f.s, end) || !IsCursorExpired(f.s, seen) || !IsCursorExpired(f.s, before) {
		t.Errorf("IsCursorExpired() = %v at the end, %v after the first event, %v at the start; want false, true, true",
			IsCursorExpired(f.s, end), IsCursorExpired(f.s, seen), IsCursorExpired(f.s, before))
	}
	next, _ := f.accept(day.Add(96*time.Hour), "shop", "c")
	if events, _ := f.events("shop", end, 100); IsCursorExpired(f.s, end) || !slices.Equal(events, []string{fmt.Sprint(next, " accepted")}) {
		t.Errorf("new events = %q, want only the new message", events)
	}
	if now := ApplicationEvents(f.s, "shop", ApplicationCursor{}, keys.DayOf(day)+100, nil); IsCursorExpired(f.s, now) || now.Day != keys.DayOf(day)+4 {
		t.Errorf("end position = %+v, want a valid position on the newest day", now)
	}
}

// An application's idempotency key lasts for its stated time, and is separate from the keys of other mail.
func TestApplicationKeysLastTheirStatedTime(t *testing.T) {
	f := &appShard{t: t, s: mapStore{}}
	first, r := f.accept(epoch, "shop", "invoice")
	if r != Applied {
		t.Fatalf("accept() = %v, want Applied", r)
	}
	if _, r := f.accept(epoch.Add(6*24*time.Hour), "shop", "invoice"); r != Resubmitted {
		t.Errorf("accept() after six days = %s, want Repeated", r)
	}
	if _, r := f.accept(epoch.Add(6*24*time.Hour), "", "invoice"); r != Applied {
		t.Errorf("accept() without an application = %s, want Applied", r)
	}
	var key event.DedupKey
	copy(key[:], "invoice")
	delete(f.s, string(keys.DeduplicationKey(0, key)))
	if id := FindByDeduplicationKey(f.s, key); id != first {
		t.Errorf("FindByDeduplicationKey() = %q, want %q", id, first)
	}
	if _, r := f.accept(epoch.Add(8*24*time.Hour), "shop", "invoice"); r != Applied {
		t.Errorf("accept() after eight days = %s, want Applied", r)
	}
}
