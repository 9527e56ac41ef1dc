package state

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/queue/event"
)

// A shard accepts shared entries up to its limits. Replacing or deleting one frees its space.
func TestNotesAreLimited(t *testing.T) {
	var rows MemoryRows
	at := time.UnixMilli(1_700_000_000_000).UTC()
	apply := func(e event.Event) Result {
		r, _ := applyEntryEvent(&rows, &rows, e, at)
		return r
	}
	large := strings.Repeat("x", event.MaxEntryValueBytes)
	n := 0
	for apply(&event.EntrySet{Key: fmt.Sprintf("large/%03d", n), Value: large}) == Applied {
		n++
	}
	if n != maxEntryBytes/len(large)-1 { // keys count too
		t.Errorf("%d entries of %d bytes fit, want one fewer than MaxNoteBytes allows for the values alone", n, len(large))
	}
	if r := apply(&event.EntrySet{Key: "large/000", Value: large}); r != Applied {
		t.Errorf("replacing an entry = %s, want Applied", r)
	}
	if r := apply(&event.EntryDeleted{Key: "large/001"}); r != Applied {
		t.Errorf("deleting an entry = %s, want Applied", r)
	}
	if r := apply(&event.EntrySet{Key: "large/001", Value: large}); r != Applied {
		t.Errorf("adding an entry after a deletion = %s, want Applied", r)
	}
	for i := range n {
		apply(&event.EntryDeleted{Key: fmt.Sprintf("large/%03d", i)})
	}
	if HasEntries(&rows) {
		t.Error("HasNotes() = true after deleting all entries")
	}
	n = 0
	for apply(&event.EntrySet{Key: fmt.Sprint(n)}) == Applied {
		n++
	}
	if n != MaxEntries {
		t.Errorf("%d entries fit, want %d", n, MaxEntries)
	}
	for _, e := range []*event.EntrySet{
		{}, {Key: strings.Repeat("k", event.MaxEntryKeyBytes+1)}, {Key: "k", Value: large + "x"}, {Key: "k", Reason: large + "x"},
	} {
		if r := apply(e); r != Malformed {
			t.Errorf("applying the invalid entry %.20s = %s, want Malformed", e.Key, r)
		}
	}
}

// A prefix matches exactly the keys that start with it.
func TestEachNoteByPrefix(t *testing.T) {
	var rows MemoryRows
	for _, key := range []string{"a", "a/1", "a/2", "a0", "b", "\xff"} {
		applyEntryEvent(&rows, &rows, &event.EntrySet{Key: key}, time.UnixMilli(1000))
	}
	for prefix, want := range map[string]string{"": "a a/1 a/2 a0 b \xff", "a/": "a/1 a/2", "a": "a a/1 a/2 a0", "c": "", "\xff": "\xff"} {
		var got []string
		EachEntry(&rows, prefix, func(n Entry) bool {
			got = append(got, n.Key)
			return true
		})
		if strings.Join(got, " ") != want {
			t.Errorf("EachNote(%q) = %q, want %q", prefix, got, want)
		}
	}
}
