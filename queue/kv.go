package queue

import (
	"context"
	"time"

	"quorumta/cluster/control"
	"quorumta/queue/kv"
	"quorumta/queue/state"
)

// newKVStore creates the shared key-value store.
func newKVStore(q *Queue) *kv.Store {
	return kv.New(kv.Options{
		Members:        q.members,
		Leaders:        q.members,
		Shards:         &q.shards,
		Replicas:       &q.shards,
		NewID:          q.newMessageID,
		Clock:          q.clock,
		LeaderChecksum: q.node.LeaderChecksum,
		ReachesQuorum:  q.reachesQuorumOf,
		RefreshShards:  q.node.RefreshMap,
		FormatVersion:  q.o.FormatVersion,
		FS:             q.o.DecisionsFS,
		File:           q.o.DecisionsFile,
		Log:            q.o.Log,
	})
}

// Entries returns the store of the shared entries.
func (q *Queue) Entries() *kv.Store { return q.kv }

// reachesQuorumOf reports whether most replicas of a shard respond.
func (q *Queue) reachesQuorumOf(shard uint16) bool {
	s, _ := q.node.Map().Shard(shard)
	responsive := 0
	for _, replica := range s.Replicas {
		if name := control.NameOf(replica); name == q.self.Node || q.members.Alive(name) {
			responsive++
		}
	}
	return responsive > len(s.Replicas)/2
}

// SetEntry stores a shared key-value entry, replacing any other with the same key. It expires at until, or never
// if that is zero. SetEntry waits up to ten seconds for the commit. After kv.ErrLocalOnly the entry is in
// effect on this node only, which keeps trying to commit it. After any other error it has no effect.
func (q *Queue) SetEntry(ctx context.Context, key, value string, until time.Time) error {
	return q.kv.Set(ctx, state.Entry{Key: key, Value: value, Until: until})
}

// SetOperatorEntry is SetEntry for an operator's action: the entry carries By and Why, and is recorded in the history.
func (q *Queue) SetOperatorEntry(ctx context.Context, n state.Entry) error { return q.kv.Set(ctx, n) }

// DeleteEntry deletes a shared key-value entry. It waits and fails as SetEntry does. If by is set, the deletion is
// recorded in the history.
func (q *Queue) DeleteEntry(ctx context.Context, key, by, reason string) error {
	return q.kv.Delete(ctx, key, by, reason)
}

// ListEntries returns the shared entries with a key prefix from this node's cache, sorted by key.
func (q *Queue) ListEntries(prefix string) []state.Entry { return q.kv.List(prefix) }

// HasEntries reports whether an application's account, given by its key prefix, has count or more shared entries.
func (q *Queue) HasEntries(prefix string, count int) bool { return q.kv.HasAtLeast(prefix, count) }

// EachEntry calls f for each shared entry that ListEntries would return.
func (q *Queue) EachEntry(prefix string, f func(key, value string, until time.Time)) {
	for _, n := range q.kv.List(prefix) {
		f(n.Key, n.Value, n.Until)
	}
}

// EntryUsage returns how much of its budget each class of shared entries uses, and each application within it.
func (q *Queue) EntryUsage() []kv.Usage { return q.kv.Usage() }

// GetEntry returns the shared entry with the key from this node's cache.
func (q *Queue) GetEntry(key string) (state.Entry, bool) { return q.kv.Get(key) }

// EntriesChanged returns a channel that is closed at the next change to the shared entries. Expiry does not
// count as a change.
func (q *Queue) EntriesChanged() <-chan struct{} { return q.kv.Changed() }

// EntriesLoaded reports whether this node has loaded, from the leaders of all shards, the shared entries that
// were committed when it started.
func (q *Queue) EntriesLoaded() bool { return q.kv.IsLoaded() }

// EntriesSaved reports whether this node has saved the decisions of all shards, so that it knows them after a restart
// without a quorum.
func (q *Queue) EntriesSaved() bool { return q.kv.IsSaved() }
