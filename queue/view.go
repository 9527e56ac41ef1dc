package queue

import (
	"slices"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/feed"
	"quorumta/queue/office"
	"quorumta/queue/state"
	"quorumta/queue/state/recent"
)

// Here reports whether this node has a replica of a shard. It implements notes.Replicas.
func (all *shards) Here(shard uint16) bool { return all.shard(shard) != nil }

// View gives f this node's replica of a shard as it is now. It implements notes.Replicas and
// query.Replicas.
func (all *shards) View(shard uint16, f func(state.Reader)) error {
	v, done, err := all.q.node.View(shard)
	if err != nil {
		return err
	}
	defer done()
	f(timedView{v, all.timeline(shard)})
	return nil
}

// Glance implements query.Replicas.
func (all *shards) Glance(shard uint16, f func(state.Reader)) error {
	if !all.Here(shard) {
		return cluster.ErrNoSuchShard
	}
	v := all.glance(shard)
	defer v.Close()
	f(v)
	return nil
}

// Hosted are the shards of which this node has a replica.
func (q *Queue) Hosted() []uint16 {
	return slices.DeleteFunc(slices.Clone(q.members.Shards()), func(shard uint16) bool { return !q.shards.Here(shard) })
}

// View calls f with this node's replica of a shard as it is now, and fails where it has none.
func (q *Queue) View(shard uint16, f func(state.Reader)) error { return q.shards.View(shard, f) }

// Past is the history of a message as this node's replica has it; nil where there is none.
func (q *Queue) Past(id mail.MessageID) []state.Record {
	var past []state.Record
	_ = q.shards.View(id.Shard(), func(r state.Reader) { past, _ = state.History(r, id) })
	return past
}

// Follow implements query.Replicas.
func (all *shards) Follow(shard uint16) *feed.Follower[state.Record] {
	if s := all.shard(shard); s != nil {
		return s.feed.Follow()
	}
	return nil
}

// glance opens a view for an office, which asks about messages that have just come. What the
// fold has written lately is taken from memory, and costs no look into the store. It may be
// newer than what the store answers afterwards, so only the answer to one question is of one
// moment. The view is empty where this node has no replica.
func (all *shards) glance(shard uint16) office.View {
	r := &lazyView{node: all.q.node, shard: shard, timeline: all.timeline(shard)}
	if s := all.shard(shard); s != nil {
		r.Rows = &s.recent
		return r
	}
	r.Rows, r.err = &recent.Rows{}, cluster.ErrNoSuchShard
	return r
}

// lazyView is a view that opens the store only when something is asked that is not in memory. It
// is used by one goroutine.
type lazyView struct {
	*recent.Rows // state.Recaller
	node         *cluster.Node
	shard        uint16
	timeline     state.Timeline
	view         cluster.View
	done         func()
	// err is why it could not be opened; then it is empty.
	err error
}

// Recall implements state.Recaller.
func (r *lazyView) Recall(keys ...[]byte) (rows [][]byte, ok bool) {
	rows, ok = r.Rows.Recall(keys...)
	if ok || len(keys) > 1 || r.err != nil {
		return rows, ok
	}
	row, err := r.node.Row(r.shard, keys[0]) // by itself it is of one moment anyway
	return [][]byte{row}, err == nil
}

// Timeline is what state.TimelineOf calls.
func (r *lazyView) Timeline() state.Timeline { return r.timeline }

// Get implements state.Reader.
func (r *lazyView) Get(key []byte) ([]byte, bool) {
	if !r.ready() {
		return nil, false
	}
	return r.view.Get(key)
}

// Scan implements state.Reader.
func (r *lazyView) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	if r.ready() {
		r.view.Scan(lo, hi, f)
	}
}

func (r *lazyView) ready() bool {
	if r.view == nil && r.err == nil {
		r.view, r.done, r.err = r.node.View(r.shard)
	}
	return r.err == nil
}

// Close implements office.View.
func (r *lazyView) Close() {
	if r.done != nil {
		r.done()
	}
}
