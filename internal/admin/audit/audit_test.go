package audit

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNotes is an in-memory Notes that counts its writes.
type fakeNotes struct {
	mu     sync.Mutex
	values map[string]string
	writes int
}

func (b *fakeNotes) Note(_ context.Context, key, value string, _ time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.values[key] = value
	b.writes++
	return nil
}

func (b *fakeNotes) Unnote(_ context.Context, key, _, _ string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.values, key)
	return nil
}

func (b *fakeNotes) EachNote(prefix string, f func(key, value string, until time.Time)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(b.values)) {
		if strings.HasPrefix(key, prefix) {
			f(key, b.values[key], time.Time{})
		}
	}
}

// trails returns the trails of two nodes that share one store.
func trails() (here, there *Trail, b *fakeNotes) {
	b = &fakeNotes{values: map[string]string{}}
	log := slog.New(slog.DiscardHandler)
	return New("n1", b, time.Now, log), New("n2", b, time.Now, log), b
}

func TestBurstOfActionsIsOneRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, b := trails()
		for i := range 5000 {
			time.Sleep(time.Millisecond)
			here.Add(t.Context(), Act{By: "lena", What: "queue hold", Why: "junk", Touched: []string{fmt.Sprint("m", i)}, Count: 1})
		}
		if list := here.List(time.Time{}, time.Time{}); len(list) != 1 || list[0].Count != 5000 {
			t.Errorf("List() on the writing node = %+v, want 1 record with count 5000", list)
		}
		time.Sleep(time.Millisecond)
		here.Add(t.Context(), Act{By: "ann", What: "queue hold", Why: "junk", Touched: []string{"other"}, Count: 1})
		time.Sleep(time.Minute)
		here.Add(t.Context(), Act{By: "lena", What: "queue hold", Why: "junk", Touched: []string{"later"}, Count: 1})
		list := there.List(time.Time{}, time.Time{})
		if len(list) != 3 || list[2].Count != 5000 || len(list[2].Touched) != maxTouched || list[2].Node != "n1" || list[1].By != "ann" || b.writes > 10 {
			t.Errorf("after %d writes, List() = %+v, want at most 10 writes and 3 records", b.writes, list)
		}
		if since := there.List(time.Now().Add(-time.Second), time.Time{}); len(since) != 1 || len(there.List(time.Time{}, since[0].At)) != 2 {
			t.Errorf("List(last second) = %+v, want 1 record, with 2 before it", since)
		}
	})
}

func TestMailActionsDoNotEvictOtherRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, _ := trails()
		here.Add(t.Context(), Act{By: "eve", What: "cluster token"})
		long := strings.Repeat("ä", 5000)
		for i := range 900 {
			time.Sleep(time.Millisecond)
			here.Add(t.Context(), Act{By: long, What: "queue retry", Why: fmt.Sprint(i, long), How: long, Error: long})
		}
		size := 0
		for _, n := range here.entries(mailPrefix) {
			size += len(n.Key) + len(n.Value)
		}
		list := there.List(time.Time{}, time.Time{})
		if size > maxBytes || len(list) == 901 || list[len(list)-1].By != "eve" || !strings.HasPrefix(list[0].Why, "899ä") {
			t.Errorf("got %d records in %d bytes, the oldest by %.10s and the newest %.10s; want only old mail actions evicted", len(list), size, list[len(list)-1].By, list[0].Why)
		}
	})
}

// Any user can cause denied actions, so they share records and never evict the others.
func TestDeniedActionsCannotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _, b := trails()
		here.Add(t.Context(), Act{By: "lena", What: "queue remove"})
		deny := func(i int) {
			here.Add(t.Context(), Denial(Act{What: "queue remove", How: fmt.Sprint(i), Why: strings.Repeat("x", maxTextBytes)}, "eve", "operator"))
		}
		for i := range 1000 {
			deny(i)
		}
		if n := len(here.List(time.Time{}, time.Time{})); n != 2 {
			t.Errorf("the log has %d records after a burst of denied actions, want 2", n)
		}
		for i := range 600 {
			time.Sleep(2 * burstGap)
			deny(i)
		}
		all := here.List(time.Time{}, time.Time{})
		if oldest := all[len(all)-1]; oldest.By != "lena" || len(b.values) > maxDeniedBytes/maxTextBytes {
			t.Errorf("the log has %d records, the oldest by %s; want fewer, and the oldest by lena", len(b.values), oldest.By)
		}
	})
}
