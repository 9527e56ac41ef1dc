package kv

import "quorumta/queue/state"

// Restore puts entries that an earlier process knew into effect on this node, because a replica without a leader may
// lack them. Each lasts until the cache of its owner shard is current, and yields to a newer entry or a local write.
func (b *Store) Restore(saved []state.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.restored = map[string]state.Entry{}
	for _, n := range saved {
		b.restored[n.Key] = n
	}
	b.signalChangeLocked()
}

// dropRestoredLocked drops the restored entries whose owner shards are current.
func (b *Store) dropRestoredLocked(shards []uint16) {
	for key := range b.restored {
		if owner, ok := ownerShard(shards, key); ok && b.cacheLocked(owner).current {
			delete(b.restored, key)
			b.signalChangeLocked()
		}
	}
}
