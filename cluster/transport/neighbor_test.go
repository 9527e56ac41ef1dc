package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// The entry cache stays limited even if the log never stores its entries, because they are rejected, replaced
// or compacted.
func TestEntryCacheIsBounded(t *testing.T) {
	never := func(uint64, uint64) bool { return false }
	receive := func(n *entryCache, first, term uint64) {
		var all []*raft.Log
		for i := range uint64(4) {
			all = append(all, &raft.Log{Index: first + i, Term: term, Data: make([]byte, 1<<20)})
		}
		n.add(all, never)
	}
	var n entryCache
	for range 3 {
		receive(&n, 5, 1)
	}
	receive(&n, 7, 2)
	if _, old, _ := n.find(7, 1); old || len(n.entries) != 6 || n.bytes != 6<<20 {
		t.Errorf("cached %d entries with %d bytes, replaced entry found: %t; want 6 entries, 6 MiB and false", len(n.entries), n.bytes, old)
	}
	for _, index := range []uint64{5, 6, 7, 10} {
		if _, ok, _ := n.find(index, 1+index/7); !ok {
			t.Errorf("find(%d) failed, want the cached entry", index)
		}
	}
	for i := range uint64(20) {
		receive(&n, 11+4*i, 2)
	}
	if n.bytes > maxCacheBytes+appendLimit || len(n.entries) != n.bytes>>20 {
		t.Errorf("cached %d entries with %d bytes, want at most maxCacheBytes plus one append", len(n.entries), n.bytes)
	}
}
