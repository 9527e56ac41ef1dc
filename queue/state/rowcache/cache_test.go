package rowcache

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"quorumta/queue/state"
)

// keyOf returns the n-th key with a prefix, in time order.
func keyOf(prefix string, n int) []byte { return fmt.Appendf(nil, "%s%020d", prefix, n) }

// Reads through the cache match the store after any applied or aborted entry, or restore.
func TestCachedReadsMatchStore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rows := &Cache{MaxGenerationBytes: rapid.IntRange(1, 3000).Draw(t, "most")}
		store := &state.MemoryRows{}
		key := rapid.Custom(func(t *rapid.T) []byte {
			return keyOf(rapid.SampledFrom([]string{"m", "s", "x1", "x2"}).Draw(t, "prefix"), rapid.IntRange(1, 12).Draw(t, "n"))
		})
		for index := uint64(1); index < 40; index++ {
			before := store.Clone()
			e := rows.BeginEntry(index, store, store, rapid.Bool().Draw(t, "contents"))
			for range rapid.IntRange(0, 6).Draw(t, "steps") {
				mutate(t, e, store, key.Draw(t, "key"))
			}
			switch rapid.IntRange(0, 15).Draw(t, "end") {
			case 0: // aborted, then applied again
				*store = *before
				index--
				continue
			case 1: // restored at a later entry
				e.End()
				store.Set(keyOf("s", 5), []byte("restored"))
				store.Delete(keyOf("m", 3))
				store.Delete(keyOf("x1", 3))
				index++
				continue
			}
			e.End()
			check(t, rows, store)
		}
	})
}

// mutate performs a random operation on a row, and checks a read of it.
func mutate(t *rapid.T, e *EntryView, store *state.MemoryRows, key []byte) {
	size := rapid.SampledFrom([]int{0, 1, 200, maxRowBytes, maxRowBytes + 1}).Draw(t, "size")
	switch rapid.IntRange(0, 12).Draw(t, "what") {
	case 0:
		e.DeleteRange(keyOf("s", 6), keyOf("x2", 0))
	case 1, 2, 3:
		e.Delete(key)
	case 4, 5, 6, 7, 8:
		e.Set(key, bytes.Repeat([]byte{'v'}, size))
	}
	got, ok := e.Get(key)
	if want, present := store.Get(key); ok != present || !bytes.Equal(got, want) {
		t.Fatalf("%s: the store has %q, %v, but Get() = %q, %v", key, want, present, got, ok)
	}
}

// check compares every cached row with the store.
func check(t *rapid.T, rows *Cache, store *state.MemoryRows) {
	for _, prefix := range []string{"m", "s", "x1", "x2"} {
		for n := range 14 {
			k := keyOf(prefix, n)
			known, ok := rows.GetCached(k)
			if want, _ := store.Get(k); ok && !bytes.Equal(known[0], want) {
				t.Fatalf("%s: the store has %q, but the cache has %q", k, want, known[0])
			}
		}
	}
}

// countingStore counts the reads of a store.
type countingStore struct {
	state.MemoryRows
	gets, scans int
}

func (a *countingStore) Get(key []byte) ([]byte, bool) {
	a.gets++
	return a.MemoryRows.Get(key)
}

// The lifecycle of a message with a new ID needs no read of the store.
func TestNewKeysNeedNoStoreRead(t *testing.T) {
	rows, store := &Cache{}, &countingStore{}
	for n := range 1000 {
		e := rows.BeginEntry(uint64(n+1), store, store, true)
		if n == 100 {
			store.gets = 0
		}
		for _, prefix := range []string{"m", "x-01"} {
			if _, ok := e.Get(keyOf(prefix, n)); ok {
				t.Fatal("Get() found a row that was never written")
			}
		}
		e.Set(keyOf("m", n), bytes.Repeat([]byte{1}, 10_000))
		e.Get(keyOf("m", n))
		e.End()
		if known, ok := rows.GetCached(keyOf("m", n)); !ok || len(known[0]) != 10_000 {
			t.Fatal("Recall() did not return the row just written")
		}
	}
	if store.gets > 0 {
		t.Errorf("the store was read %d times, want 0", store.gets)
	}
	if size := rows.currentBytes; size > 2*defaultGenerationBytes {
		t.Errorf("the cache holds %d bytes, want at most two generations", size)
	}
}

// A decoded value is cached only as long as its row.
func TestDecodedValuesAreEvictedWithTheirRows(t *testing.T) {
	rows, store := &Cache{MaxGenerationBytes: 4096}, &state.MemoryRows{}
	index := uint64(0)
	set := func(n int, value string) {
		index++
		e := rows.BeginEntry(index, store, store, false)
		e.Set(keyOf("s", n), []byte(value))
		e.End()
	}
	set(1, "one")
	known, _ := rows.GetCached(keyOf("s", 1))
	rows.SetDecoded(keyOf("s", 1), known[0], "said")
	if rows.Decoded(keyOf("s", 1), known[0]) != "said" {
		t.Fatal("Noted() did not return the decoded value")
	}
	set(1, "one")
	again, _ := rows.GetCached(keyOf("s", 1))
	if rows.Decoded(keyOf("s", 1), known[0]) != nil || rows.Decoded(keyOf("s", 1), again[0]) != nil {
		t.Error("a decoded value outlived its row")
	}
	rows.SetDecoded(keyOf("s", 1), known[0], "late")
	if len(rows.decoded) != 0 {
		t.Error("a decoded value was cached for a row that has changed")
	}
	rows.SetDecoded(keyOf("s", 1), again[0], "said")
	for n := range 100 {
		set(n+2, string(make([]byte, 200)))
	}
	if len(rows.decoded) != 0 {
		t.Error("a decoded value outlived its row's generation")
	}
}

func (a *countingStore) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	a.scans++
	a.MemoryRows.Scan(lo, hi, f)
}

// Completed messages take no space. A new ID still needs no read of the store, and one that a completed message
// has overtaken needs one read and no scan.
func TestClosedHistoriesAreNotCached(t *testing.T) {
	const messages = 100
	rows, store := &Cache{}, &countingStore{}
	first := rows.BeginEntry(1, store, store, false)
	first.Get(keyOf("x-01", 0))
	first.End()
	store.gets = 0
	store.scans = 0
	for n := 1; n <= messages; n++ {
		e := rows.BeginEntry(uint64(2*n), store, store, false)
		e.Get(keyOf("x-01", 2*n))
		e.Set(keyOf("x-01", 2*n), []byte("history"))
		e.End()
		e = rows.BeginEntry(uint64(2*n+1), store, store, false)
		e.Get(keyOf("x-01", 2*n-1))
		e.End()
	}
	if rows.currentBytes != 0 || store.gets != messages || store.scans != 0 {
		t.Errorf("got %d cached bytes, %d reads and %d scans, want 0, %d and 0", rows.currentBytes, store.gets, store.scans, messages)
	}
}
