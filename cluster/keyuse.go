package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/internal/encryption"
	"quorumta/internal/timeutil"
)

const (
	// keyUseInterval is how often a node checks which keys its data uses. A result is reported for keyUseLifetime.
	keyUseInterval = time.Second
	keyUseLifetime = 3 * time.Second
	// writingPeriod is how long a node reports a key as in use for writing after it was last active there. By
	// then, everything that the node has encrypted appears in the counts of a shard's leader.
	writingPeriod = 10 * time.Second
)

// CountKeys implements Machine.
func (c *controlMachine) CountKeys(view group.View) health.KeyCounts {
	counts := health.KeyCounts{Secrets: map[encryption.KeyID]uint64{}}
	for _, x := range controller.ReadMap(view).Items {
		if !x.Empty() {
			counts.Secrets[x.Key]++
		}
	}
	return counts
}

// SecretPrefix implements Machine.
func (c *controlMachine) SecretPrefix() []byte { return []byte(controller.ItemContentPrefix) }

// ReportKeys sets a function that returns the keys of the data that this node stores outside its replicas, so that
// they stay needed. It must be called before Run.
func (n *Node) ReportKeys(inUse func() []encryption.KeyID) { n.otherKeys = inUse }

// keyUseSample is the result of one check.
type keyUseSample struct {
	health.KeyUse
	at time.Time
}

// recentKeyUse returns which keys this node's data uses, or nil if encryption is off or there is no recent result.
func (n *Node) recentKeyUse() *health.KeyUse {
	if s := n.keyUse.Load(); s != nil && time.Since(s.at) <= keyUseLifetime {
		return &s.KeyUse
	}
	return nil
}

// keyUseMonitor finds out which keys a node's data uses (PROTOCOL 67). It is owned by one goroutine.
type keyUseMonitor struct {
	node *Node
	// lastActive holds the time at which each key was last seen to be active, or in use outside the replicas.
	lastActive map[encryption.KeyID]time.Time
	replicas   map[ShardID]*replicaKeys
}

// replicaKeys is what a keyUseMonitor remembers about a replica.
type replicaKeys struct {
	// lastUsedIndex holds, by key, the applied index at which the key was last in use. The log may contain the key until it
	// has been compacted up to there.
	lastUsedIndex map[encryption.KeyID]uint64
	// erasedFor is the key that all secrets had when their old values were last erased.
	erasedFor encryption.KeyID
}

// watchKeyUse keeps the result of recentKeyUse up to date until ctx is done.
func (n *Node) watchKeyUse(ctx context.Context) {
	w := keyUseMonitor{node: n, lastActive: map[encryption.KeyID]time.Time{}}
	tick := timeutil.NewAlignedTicker(keyUseInterval)
	defer tick.Stop()
	for {
		changed := n.MapChanged()
		m := n.Map()
		now := time.Now()
		if m.Encrypted() && n.Healthy() {
			n.keyUse.Store(&keyUseSample{w.sample(m, now), now})
		}
		select {
		case <-tick.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// sample checks all replicas of the node.
func (w *keyUseMonitor) sample(m control.Map, now time.Time) health.KeyUse {
	w.lastActive[m.ActiveKey] = now
	if w.node.otherKeys != nil {
		for _, id := range w.node.otherKeys() {
			w.lastActive[id] = now
		}
	}
	maps.DeleteFunc(w.lastActive, func(_ encryption.KeyID, at time.Time) bool { return now.Sub(at) > writingPeriod })
	use := health.KeyUse{MapVersion: m.Version, Writing: slices.Sorted(maps.Keys(w.lastActive)), LedShards: map[ShardID]health.KeyCounts{}}
	previous := w.replicas
	w.replicas = map[ShardID]*replicaKeys{}
	for _, r := range localOf(w.node).replicas.All() {
		tracked := previous[r.shard]
		if tracked == nil {
			tracked = &replicaKeys{lastUsedIndex: map[encryption.KeyID]uint64{}}
		}
		w.replicas[r.shard] = tracked
		isLeader := r.Status().IsLeader // first, so that the state has all entries of earlier terms
		counts := w.countKeys(r, tracked, m.ActiveKey)
		if isLeader && r.shard != 0 {
			use.LedShards[r.shard] = counts
		}
		first, applied := r.LogBounds()
		use.Logged = append(use.Logged, tracked.keysPossiblyInLog(m.Keys, counts.IDs(), first, applied)...)
	}
	slices.Sort(use.Logged)
	use.Logged = slices.Compact(use.Logged)
	return use
}

// countKeys returns the counts of a replica's state. Once all of its secrets have the active key, it has the store erase
// their earlier values.
func (w *keyUseMonitor) countKeys(r *replica, tracked *replicaKeys, active encryption.KeyID) health.KeyCounts {
	if r.machine == nil || r.Err() != nil { // a damaged state cannot be read
		return health.KeyCounts{}
	}
	view := r.View()
	defer view.Close()
	counts := r.machine.CountKeys(view)
	if len(counts.Secrets) > 1 || (len(counts.Secrets) == 1 && counts.Secrets[active] == 0) {
		tracked.erasedFor = 0
	} else if tracked.erasedFor != active {
		tracked.erasedFor = active
		localOf(w.node).store.EraseOverwritten(r.shard, r.machine.SecretPrefix())
	}
	return counts
}

// keysPossiblyInLog returns the keys that a replica may still use, given those in its state and the bounds of its log.
// It also updates k.lastUsedIndex.
func (k *replicaKeys) keysPossiblyInLog(keys []control.Key, stored []encryption.KeyID, firstLogIndex, applied uint64) (ids []encryption.KeyID) {
	for _, key := range keys {
		inUse := key.State == control.KeyNeeded || slices.Contains(stored, key.ID)
		if _, marked := k.lastUsedIndex[key.ID]; inUse || !marked {
			k.lastUsedIndex[key.ID] = applied
		}
		if inUse || (firstLogIndex != 0 && firstLogIndex < k.lastUsedIndex[key.ID]) {
			ids = append(ids, key.ID)
		}
	}
	return ids
}
