package kv

import (
	"hash/fnv"
	"time"

	"quorumta/queue/state"
)

// emptyChecksum is the checksum of a shard without entries. Each entry adds its hashEntry, so their order does not
// matter. Nodes of different versions compare the sum.
const emptyChecksum = 1

// hashEntry returns an entry's term in the checksum.
func hashEntry(n state.Entry) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(n.Key + "\x00" + n.Value))
	return mixBits(h.Sum64() ^ uint64(n.At.UnixMilli())<<20 ^ uint64(n.Until.UnixMilli()))
}

// Checksum returns the checksum of a shard's cached entries in constant time, or 0 unless they are those of a
// local replica that has caught up.
func (b *Store) Checksum(shard uint16) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.shards[shard]; s != nil && s.mirrorsReplica() && s.current {
		return s.checksum
	}
	return 0
}

// matchesLeader reports whether the cache has the checksum that the shard's leader has reported, and needs no fetch.
func (b *Store) matchesLeader(shard uint16) bool {
	reported := b.o.LeaderChecksum(shard)
	shards := b.o.Leaders.Shards()
	hasReplica := b.o.Replicas.HasReplica(shard)
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.cacheLocked(shard); !s.current || s.checksum != reported || (hasReplica && !s.loaded) {
		return false
	}
	// A report can be older than a local write, so only a fetch confirms one.
	for key := range b.localWrites {
		if owner, _ := ownerShard(shards, key); owner == shard {
			return false
		}
	}
	b.cacheLocked(shard).recordMatch(time.Now())
	return true
}
