package queue

import (
	"context"
	"slices"
	"sync"

	"quorumta/cluster"
	"quorumta/queue/batch"
	"quorumta/queue/leader"
	"quorumta/queue/search/index"
)

// shards tracks this node's replicas and active leaders, and the goroutines that run for them. It implements
// batch.Shards, through which all proposals reach a shard's log.
type shards struct {
	q    *Queue
	node clusterTransport

	mu      sync.Mutex
	byID    map[uint16]*shard
	leaders map[uint16]*leader.Leader
	changed chan struct{} // closed when this node becomes the active leader of a shard
	closed  bool
	// forwarders batch new mail for shards that other nodes lead.
	forwarders map[uint16]*batch.Writer

	index *index.Index // nil if there is no search index

	running sync.WaitGroup // goroutines started by spawn; added to only under mu, before closed is set

	ctx    context.Context // canceled by close
	cancel context.CancelFunc
}

// open initializes the set of shards and creates the search index if one is configured.
func (ss *shards) open(q *Queue, node clusterTransport) {
	ss.q = q
	ss.node = node
	ss.byID = map[uint16]*shard{}
	ss.leaders = map[uint16]*leader.Leader{}
	ss.forwarders = map[uint16]*batch.Writer{}
	ss.changed = make(chan struct{})
	ss.ctx, ss.cancel = context.WithCancel(context.Background())
	if q.o.IndexDir != "" {
		ss.index = index.New(index.Options{
			Dir: q.o.IndexDir, FS: cluster.NewDiskFS(q.o.Log), View: ss.View, Timeline: ss.timeline, IsCongested: q.IsCongested, Log: q.o.Log,
		})
	}
}

// close ends all active leaderships and waits for the spawned goroutines.
func (ss *shards) close() {
	ss.mu.Lock()
	ss.closed = true
	leaders := ss.leaders
	ss.leaders = map[uint16]*leader.Leader{}
	ss.mu.Unlock()
	ss.cancel()
	for _, o := range leaders {
		o.End()
	}
	ss.running.Wait()
}

// spawn runs f in a goroutine that close waits for. After close it returns false without running f.
func (ss *shards) spawn(f func()) bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.closed {
		return false
	}
	ss.running.Go(f)
	return true
}

// spawnContext is like spawn, and gives f a context that close cancels.
func (ss *shards) spawnContext(f func(context.Context)) bool {
	return ss.spawn(func() { f(ss.ctx) })
}

// ensureShard returns the state machine for a local replica of a shard, creating it if necessary.
func (ss *shards) ensureShard(id uint16) *shard {
	ss.mu.Lock()
	s := ss.byID[id]
	created := s == nil
	if created {
		s = &shard{q: ss.q, id: id}
		ss.byID[id] = s
	}
	ss.mu.Unlock()
	if created {
		ss.q.kv.Invalidate(id)
		if ss.index != nil {
			ss.index.Follow(id, &s.feed)
		}
	}
	return s
}

// shard returns the state machine of a shard, or nil if this node has no replica of it.
func (ss *shards) shard(id uint16) *shard {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return ss.byID[id]
}

// drop removes a shard's state machine and search index when the local replica is deleted.
func (ss *shards) drop(s *shard) {
	if ss.index != nil {
		ss.index.Drop(s.id)
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.byID[s.id] == s {
		delete(ss.byID, s.id)
	}
}

// activeLeader returns the shard's active leader if it is this node, and otherwise nil.
func (ss *shards) activeLeader(id uint16) *leader.Leader {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return ss.leaders[id]
}

// activeLeaders returns this node's active leaders in shard order, and a channel that is closed when another
// is added.
func (ss *shards) activeLeaders() ([]*leader.Leader, <-chan struct{}) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	leaders := make([]*leader.Leader, 0, len(ss.leaders))
	for _, o := range ss.leaders {
		leaders = append(leaders, o)
	}
	slices.SortFunc(leaders, func(a, b *leader.Leader) int { return int(a.Shard()) - int(b.Shard()) })
	return leaders, ss.changed
}

// startLeading makes this node the active leader of the shard for the term.
func (ss *shards) startLeading(s *shard, term uint64) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.closed {
		return
	}
	ss.leaders[s.id] = leader.New(ss.q.leaderOptions, s.id, term)
	close(ss.changed)
	ss.changed = make(chan struct{})
}

// stopLeading ends this node's active leadership of the shard, if any.
func (ss *shards) stopLeading(id uint16) {
	ss.mu.Lock()
	o := ss.leaders[id]
	delete(ss.leaders, id)
	ss.mu.Unlock()
	if o != nil {
		o.End()
	}
}

// RunLeaders calls f in a new goroutine each time this node becomes a shard's active leader, as soon as the
// shard's mail may be delivered. The context of f ends with the leadership, and f must then return promptly.
// RunLeaders returns when ctx has ended and every f has returned.
func (q *Queue) RunLeaders(ctx context.Context, f func(context.Context, *leader.Leader)) error {
	return q.shards.runForEachLeader(ctx, func(ctx context.Context, o *leader.Leader) {
		q.unconfirmed.CollectUnconfirmed(ctx, o.Shard())
		var guards sync.WaitGroup
		guards.Go(func() { q.unconfirmed.RecollectAfterPauses(ctx, o.Shard()) })
		if q.node.AwaitExclusive(ctx, o.Shard(), o.Term()) == nil {
			f(ctx, o)
		}
		guards.Wait() // ctx has ended
	})
}

// runForEachLeader is RunLeaders without first collecting the messages that must be withheld from delivery.
func (ss *shards) runForEachLeader(ctx context.Context, f func(context.Context, *leader.Leader)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	started := map[*leader.Leader]bool{}
	for {
		leaders, changed := ss.activeLeaders()
		for o := range started {
			if !slices.Contains(leaders, o) {
				delete(started, o)
			}
		}
		for _, o := range leaders {
			if started[o] {
				continue
			}
			started[o] = true
			wg.Go(func() {
				term, cancel := context.WithCancel(ctx)
				defer cancel()
				defer context.AfterFunc(o.Context(), cancel)()
				f(term, o)
			})
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
