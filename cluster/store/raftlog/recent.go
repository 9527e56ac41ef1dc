package raftlog

import "github.com/hashicorp/raft"

// entryCache caches a contiguous run of the newest entries, for apply and for replication to up-to-date followers.
// It is not safe for concurrent use.
type entryCache struct {
	entries []raft.Log
	bytes   int64
}

// Add appends stored entries and evicts the oldest until at most limit bytes remain.
func (r *entryCache) Add(logs []*raft.Log, limit int64) {
	if n := len(r.entries); n > 0 && r.entries[n-1].Index+1 != logs[0].Index {
		r.Clear()
	}
	for _, l := range logs {
		r.entries = append(r.entries, *l)
		r.bytes += int64(encodedSize(l))
	}
	for r.bytes > limit && len(r.entries) > 0 {
		r.evictOldest()
	}
}

// Get returns the entry at index if it is cached.
func (r *entryCache) Get(index uint64) (raft.Log, bool) {
	if len(r.entries) == 0 || index < r.entries[0].Index {
		return raft.Log{}, false
	}
	at := index - r.entries[0].Index
	if at >= uint64(len(r.entries)) {
		return raft.Log{}, false
	}
	return r.entries[at], true
}

// Trim evicts the entries outside [first, last].
func (r *entryCache) Trim(first, last uint64) {
	for len(r.entries) > 0 && r.entries[0].Index < first {
		r.evictOldest()
	}
	for n := len(r.entries); n > 0 && r.entries[n-1].Index > last; n-- {
		r.bytes -= int64(encodedSize(&r.entries[n-1]))
		r.entries[n-1] = raft.Log{}
		r.entries = r.entries[:n-1]
	}
}

// evictOldest removes the oldest entry from the cache.
func (r *entryCache) evictOldest() {
	r.bytes -= int64(encodedSize(&r.entries[0]))
	r.entries[0] = raft.Log{} // let the garbage collector free its data
	r.entries = r.entries[1:]
}

// Clear empties the cache.
func (r *entryCache) Clear() { *r = entryCache{} }
