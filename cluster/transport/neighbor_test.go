package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// What is kept for neighbours is bounded where the log never has it: since it refuses it and
// gets it again, since another leader's is in its place, or since it was cut.
func TestWhatIsKeptForNeighboursIsBounded(t *testing.T) {
	never := func(uint64, uint64) bool { return false }
	come := func(n *entryCache, first, term uint64) {
		var all []*raft.Log
		for i := range uint64(4) {
			all = append(all, &raft.Log{Index: first + i, Term: term, Data: make([]byte, 1<<20)})
		}
		n.add(all, never)
	}
	var n entryCache
	for range 3 {
		come(&n, 5, 1)
	}
	come(&n, 7, 2)
	if _, old, _ := n.find(7, 1); old || len(n.entries) != 6 || n.bytes != 6<<20 {
		t.Errorf("%d entries with %d bytes are kept of 6, the replaced one among them: %t", len(n.entries), n.bytes, old)
	}
	for _, index := range []uint64{5, 6, 7, 10} {
		if _, ok, _ := n.find(index, 1+index/7); !ok {
			t.Errorf("entry %d is not there", index)
		}
	}
	for i := range uint64(20) {
		come(&n, 11+4*i, 2)
	}
	if n.bytes > maxCacheBytes+appendLimit || len(n.entries) != n.bytes>>20 {
		t.Errorf("%d entries with %d bytes are kept", len(n.entries), n.bytes)
	}
}
