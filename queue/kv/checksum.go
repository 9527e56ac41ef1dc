package kv

import (
	"hash/fnv"

	"quorumta/queue/state"
)

// checksum returns an order-independent checksum of the entries. Nodes of different versions compare it.
func checksum(all map[string]state.Entry) uint64 {
	total := uint64(1)
	for _, n := range all {
		total += hashEntry(n)
	}
	return total
}

// hashEntry returns an entry's term in checksum.
func hashEntry(n state.Entry) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(n.Key + "\x00" + n.Value))
	return mixBits(h.Sum64() ^ uint64(n.At.UnixMilli())<<20 ^ uint64(n.Until.UnixMilli()))
}

// Checksum returns the checksum of a shard's cached entries in constant time, or 0 if they are not loaded.
func (b *Store) Checksum(shard uint16) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.shards[shard]; s != nil && s.loaded && s.current {
		return s.checksum
	}
	return 0
}

// matchesLeader reports whether the cache of a shard without a local replica needs no fetch.
func (b *Store) matchesLeader(shard uint16) bool {
	if b.o.LeaderChecksum == nil {
		return false
	}
	reported := b.o.LeaderChecksum(shard)
	shards := b.o.Leaders.Shards()
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.cacheLocked(shard); !s.current || s.checksum != reported {
		return false
	}
	// A report can be older than a local write, so only a fetch confirms one.
	for key := range b.localWrites {
		if owner, _ := ownerShard(shards, key); owner == shard {
			return false
		}
	}
	return true
}
