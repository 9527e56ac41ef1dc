package queue

import (
	"context"
	"slices"
	"sync"

	"quorumta/cluster"
	"quorumta/queue/batch"
	"quorumta/queue/office"
	"quorumta/queue/search/index"
)

// shards tracks this node's replicas and active leaders, and the goroutines that run for them. It implements
// batch.Shards, through which all proposals reach a shard's log.
type shards struct {
	q    *Queue
	node clusterTransport

	mu      sync.Mutex
	byID    map[uint16]*shard
	leaders map[uint16]*Leader
	changed chan struct{} // closed when this node becomes the active leader of a shard
	closed  bool
	// forwarders batch new mail for shards that other nodes lead.
	forwarders map[uint16]*batch.Writer

	index *index.Index // nil if there is no search index

	running sync.WaitGroup // goroutines started by spawn; added to only under mu, before closed is set

	ctx context.Context // canceled by close
	end context.CancelFunc
}

// open initializes the set of shards and creates the search index if one is configured.
func (all *shards) open(q *Queue, node clusterTransport) {
	all.q, all.node = q, node
	all.byID = map[uint16]*shard{}
	all.leaders = map[uint16]*Leader{}
	all.forwarders = map[uint16]*batch.Writer{}
	all.changed = make(chan struct{})
	all.ctx, all.end = context.WithCancel(context.Background())
	if q.o.IndexDir != "" {
		all.index = index.New(index.Options{Dir: q.o.IndexDir, FS: cluster.Disk(q.o.Log), View: all.View, Timeline: all.timeline, Log: q.o.Log})
	}
}

// close ends all active leaderships and waits for the spawned goroutines.
func (all *shards) close() {
	all.mu.Lock()
	all.closed = true
	left := all.leaders
	all.leaders = map[uint16]*Leader{}
	all.mu.Unlock()
	all.end()
	for _, o := range left {
		o.End()
	}
	all.running.Wait()
}

// spawn runs f in a goroutine that close waits for. After close it returns false without running f.
func (all *shards) spawn(f func()) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return false
	}
	all.running.Go(f)
	return true
}

// spawnContext is like spawn, and gives f a context that close cancels.
func (all *shards) spawnContext(f func(context.Context)) bool {
	return all.spawn(func() { f(all.ctx) })
}

// host returns the state machine for a local replica of a shard, creating it if necessary.
func (all *shards) host(id uint16) *shard {
	all.mu.Lock()
	s := all.byID[id]
	begins := s == nil
	if begins {
		s = &shard{q: all.q, id: id}
		all.byID[id] = s
	}
	all.mu.Unlock()
	if begins {
		all.q.notes.Forget(id)
		if all.index != nil {
			all.index.Follow(id, &s.feed)
		}
	}
	return s
}

// shard returns the state machine of a shard, or nil if this node has no replica of it.
func (all *shards) shard(id uint16) *shard {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byID[id]
}

// drop removes a shard's state machine and search index when the local replica is deleted.
func (all *shards) drop(s *shard) {
	if all.index != nil {
		all.index.Drop(s.id)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[s.id] == s {
		delete(all.byID, s.id)
	}
}

// activeLeader returns the shard's active leader if it is this node, and otherwise nil.
func (all *shards) activeLeader(id uint16) *Leader {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.leaders[id]
}

// activeLeaders returns this node's active leaders in shard order, and a channel that is closed when another
// is added.
func (all *shards) activeLeaders() ([]*Leader, <-chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	held := make([]*Leader, 0, len(all.leaders))
	for _, o := range all.leaders {
		held = append(held, o)
	}
	slices.SortFunc(held, func(a, b *Leader) int { return int(a.Shard()) - int(b.Shard()) })
	return held, all.changed
}

// startLeading makes this node the active leader of the shard for the term.
func (all *shards) startLeading(s *shard, term uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return
	}
	all.leaders[s.id] = office.New(all.q.leaderOptions, s.id, term)
	close(all.changed)
	all.changed = make(chan struct{})
}

// stopLeading ends this node's active leadership of the shard, if any.
func (all *shards) stopLeading(id uint16) {
	all.mu.Lock()
	o := all.leaders[id]
	delete(all.leaders, id)
	all.mu.Unlock()
	if o != nil {
		o.End()
	}
}

// RunLeaders calls f in a new goroutine each time this node becomes a shard's active leader, as soon as the
// shard's mail may be delivered. The context of f ends with the leadership, and f must then return promptly.
// RunLeaders returns when ctx has ended and every f has returned.
func (q *Queue) RunLeaders(ctx context.Context, f func(context.Context, *Leader)) error {
	return q.shards.runForEachLeader(ctx, func(ctx context.Context, o *Leader) {
		q.unsettled.Recall(ctx, o.Shard())
		var guard sync.WaitGroup
		guard.Go(func() { q.unsettled.Guard(ctx, o.Shard()) })
		if q.node.AwaitExclusive(ctx, o.Shard(), o.Term()) == nil {
			f(ctx, o)
		}
		guard.Wait() // ctx has ended
	})
}

// runForEachLeader is RunLeaders without first collecting the messages that must be withheld from delivery.
func (all *shards) runForEachLeader(ctx context.Context, f func(context.Context, *Leader)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	given := map[*Leader]bool{}
	for {
		held, changed := all.activeLeaders()
		for o := range given {
			if !slices.Contains(held, o) {
				delete(given, o)
			}
		}
		for _, o := range held {
			if given[o] {
				continue
			}
			given[o] = true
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
