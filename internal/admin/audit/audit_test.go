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

// fakeStore is an in-memory Store that counts its writes.
type fakeStore struct {
	mu     sync.Mutex
	values map[string]string
	writes int
}

func (b *fakeStore) Note(_ context.Context, key, value string, _ time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.values[key] = value
	b.writes++
	return nil
}

func (b *fakeStore) Unnote(_ context.Context, key, _, _ string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.values, key)
	return nil
}

func (b *fakeStore) EachNote(prefix string, f func(key, value string, until time.Time)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(b.values)) {
		if strings.HasPrefix(key, prefix) {
			f(key, b.values[key], time.Time{})
		}
	}
}

// trails returns the trails of two nodes that share one store.
func trails() (local, remote *Trail, b *fakeStore) {
	b = &fakeStore{values: map[string]string{}}
	log := slog.New(slog.DiscardHandler)
	return New("n1", b, time.Now, log), New("n2", b, time.Now, log), b
}

func TestBurstOfActionsIsOneRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, remote, b := trails()
		for i := range 5000 {
			time.Sleep(time.Millisecond)
			local.Add(t.Context(), Record{By: "lena", Action: "queue hold", Reason: "junk", Affected: []string{fmt.Sprint("m", i)}, Count: 1})
		}
		if list := local.List(time.Time{}, time.Time{}); len(list) != 1 || list[0].Count != 5000 {
			t.Errorf("List() on the writing node = %+v, want 1 record with count 5000", list)
		}
		time.Sleep(time.Millisecond)
		local.Add(t.Context(), Record{By: "ann", Action: "queue hold", Reason: "junk", Affected: []string{"other"}, Count: 1})
		time.Sleep(time.Minute)
		local.Add(t.Context(), Record{By: "lena", Action: "queue hold", Reason: "junk", Affected: []string{"later"}, Count: 1})
		list := remote.List(time.Time{}, time.Time{})
		if len(list) != 3 || list[2].Count != 5000 || len(list[2].Affected) != maxAffected || list[2].Node != "n1" || list[1].By != "ann" || b.writes > 10 {
			t.Errorf("after %d writes, List() = %+v, want at most 10 writes and 3 records", b.writes, list)
		}
		if since := remote.List(time.Now().Add(-time.Second), time.Time{}); len(since) != 1 || len(remote.List(time.Time{}, since[0].At)) != 2 {
			t.Errorf("List(last second) = %+v, want 1 record, with 2 before it", since)
		}
	})
}

func TestMailActionsDoNotEvictOtherRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, remote, _ := trails()
		local.Add(t.Context(), Record{By: "eve", Action: "cluster token"})
		long := strings.Repeat("ä", 5000)
		for i := range 900 {
			time.Sleep(time.Millisecond)
			local.Add(t.Context(), Record{By: long, Action: "queue retry", Reason: fmt.Sprint(i, long), Arguments: long, Error: long})
		}
		size := 0
		for _, n := range local.entries(mailPrefix) {
			size += len(n.Key) + len(n.Value)
		}
		list := remote.List(time.Time{}, time.Time{})
		if size > maxBytes || len(list) == 901 || list[len(list)-1].By != "eve" || !strings.HasPrefix(list[0].Reason, "899ä") {
			t.Errorf("got %d records in %d bytes, the oldest by %.10s and the newest %.10s; want only old mail actions evicted", len(list), size, list[len(list)-1].By, list[0].Reason)
		}
	})
}

// Any user can cause denied actions, so they share records and never evict the others.
func TestDeniedActionsCannotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, _, b := trails()
		local.Add(t.Context(), Record{By: "lena", Action: "queue remove"})
		deny := func(i int) {
			local.Add(t.Context(), Denial(Record{Action: "queue remove", Arguments: fmt.Sprint(i), Reason: strings.Repeat("x", maxTextBytes)}, "eve", "operator"))
		}
		for i := range 1000 {
			deny(i)
		}
		if n := len(local.List(time.Time{}, time.Time{})); n != 2 {
			t.Errorf("the log has %d records after a burst of denied actions, want 2", n)
		}
		for i := range 600 {
			time.Sleep(2 * burstGap)
			deny(i)
		}
		all := local.List(time.Time{}, time.Time{})
		if oldest := all[len(all)-1]; oldest.By != "lena" || len(b.values) > maxDeniedBytes/maxTextBytes {
			t.Errorf("the log has %d records, the oldest by %s; want fewer, and the oldest by lena", len(b.values), oldest.By)
		}
	})
}
