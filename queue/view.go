package queue

import (
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/feed"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/queue/state/rowcache"
)

// HasReplica reports whether this node has a replica of a shard. It implements kv.Replicas.
func (ss *shards) HasReplica(shard uint16) bool { return ss.shard(shard) != nil }

// View calls f with a snapshot of the local replica of a shard. It implements query.Replicas.
func (ss *shards) View(shard uint16, f func(state.Reader)) error {
	return ss.ViewApplied(shard, func(r state.Reader, _ uint64) { f(r) })
}

// ViewApplied is like View, and also passes the index of the last entry that the snapshot reflects. It implements
// kv.Replicas.
func (ss *shards) ViewApplied(shard uint16, f func(r state.Reader, index uint64)) error {
	v, done, err := ss.q.node.View(shard)
	if err != nil {
		return err
	}
	defer done()
	applied, _ := v.Applied()
	view := wallClockView{Reader: v, timeline: ss.timeline(shard), appliedIndex: applied}
	if s := ss.shard(shard); s != nil {
		view.changes = &s.changes
	}
	f(view, applied)
	return nil
}

// ViewCached is like View, but reads from the row cache where possible, so separate reads may see different
// states. It implements query.Replicas.
func (ss *shards) ViewCached(shard uint16, f func(state.Reader)) error {
	if !ss.HasReplica(shard) {
		return cluster.ErrNoSuchShard
	}
	v := ss.cachedView(shard)
	defer v.Close()
	f(v)
	return nil
}

// HostedShards returns the shards of which this node has a replica.
func (q *Queue) HostedShards() []uint16 {
	return slices.DeleteFunc(slices.Clone(q.members.Shards()), func(shard uint16) bool { return !q.shards.HasReplica(shard) })
}

// View calls f with a snapshot of the local replica of a shard. It fails if this node has no replica.
func (q *Queue) View(shard uint16, f func(state.Reader)) error { return q.shards.View(shard, f) }

// LocalHistory returns a message's history from the local replica, or nil if there is none.
func (q *Queue) LocalHistory(id mail.MessageID) []state.Record {
	var history []state.Record
	_ = q.shards.View(id.Shard(), func(r state.Reader) { history, _ = state.History(r, id) })
	return history
}

// Follow subscribes to a shard's new history records. It returns nil if this node has no replica. It
// implements query.Replicas.
func (ss *shards) Follow(shard uint16) *feed.Follower[state.Record] {
	if s := ss.shard(shard); s != nil {
		return s.feed.Follow(feed.DefaultMaxPending)
	}
	return nil
}

// cachedView opens a view that serves recently written rows from memory, which suits the active leader's reads
// of new messages. Cached rows may be newer than rows read from the store later, so only a single read is
// consistent. The view is empty if this node has no replica.
func (ss *shards) cachedView(shard uint16) leader.View {
	r := &lazyView{node: ss.q.node, shard: shard, timeline: ss.timeline(shard)}
	if s := ss.shard(shard); s != nil {
		r.Cache = &s.rowCache
		return r
	}
	r.Cache = &rowcache.Cache{}
	r.err = cluster.ErrNoSuchShard
	return r
}

// lazyView opens a snapshot of the store only when a read misses the row cache. It is not safe for concurrent
// use.
type lazyView struct {
	*rowcache.Cache // state.RowCache
	node            *cluster.Node
	shard           uint16
	timeline        state.Timeline
	view            group.View
	release         func()
	// err is the error from opening the snapshot. If it is set, the view is empty.
	err error
}

var _ state.RowCache = (*lazyView)(nil)

// GetCached returns rows from the cache, or a single row from the store without opening a snapshot. It implements
// state.RowCache.
func (v *lazyView) GetCached(keys ...[]byte) (rows [][]byte, ok bool) {
	rows, ok = v.Cache.GetCached(keys...)
	if ok || len(keys) > 1 || v.err != nil {
		return rows, ok
	}
	row, err := v.node.Row(v.shard, keys[0]) // a single row is consistent without a snapshot
	return [][]byte{row}, err == nil
}

// Timeline returns the shard's timeline, for state.TimelineOf.
func (v *lazyView) Timeline() state.Timeline { return v.timeline }

// Get implements state.Reader.
func (v *lazyView) Get(key []byte) ([]byte, bool) {
	if !v.ensureOpen() {
		return nil, false
	}
	return v.view.Get(key)
}

// Scan implements state.Reader.
func (v *lazyView) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	if v.ensureOpen() {
		v.view.Scan(lo, hi, f)
	}
}

// ensureOpen opens the snapshot on first use and reports whether it is available.
func (v *lazyView) ensureOpen() bool {
	if v.view == nil && v.err == nil {
		v.view, v.release, v.err = v.node.View(v.shard)
	}
	return v.err == nil
}

// Close releases the snapshot, if one was opened. It implements leader.View.
func (v *lazyView) Close() {
	if v.release != nil {
		v.release()
	}
}

// oldestMessage is the oldest queued message of a shard in one version.
type oldestMessage struct {
	id       mail.MessageID
	accepted time.Time
	version  state.Version
}

// oldestAcceptance returns when the oldest message in a view of the shard was accepted, or false if none is queued.
func (ss *shards) oldestAcceptance(shard uint16, r state.Reader) (time.Time, bool) {
	var first mail.MessageID
	state.EachQueued(r, "", func(id mail.MessageID) bool { // IDs sort by time
		first = id
		return false
	})
	s := ss.shard(shard)
	if first == "" || s == nil {
		return time.Time{}, false
	}
	if cached := s.oldest.Load(); cached != nil && cached.id == first && cached.version.Covers(r, state.PeriodOf(first)) {
		return cached.accepted, true
	}
	_, accepted, ok := state.Acceptance(r, first)
	if ok {
		s.oldest.Store(&oldestMessage{id: first, accepted: accepted, version: state.VersionOf(r)})
	}
	return accepted, ok
}
