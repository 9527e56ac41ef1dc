package queue

import (
	"context"
	"slices"
	"sync"

	"quorumta/cluster"
	"quorumta/queue/office"
	"quorumta/queue/search/index"
)

// shards holds the shards of a node, its offices, and what runs for them. It is the way into
// the logs of all shards, here and elsewhere: it implements batch.Shards.
type shards struct {
	q    *Queue
	node way

	mu      sync.Mutex
	byID    map[uint16]*shard
	offices map[uint16]*Office
	changed chan struct{} // closed when an office was taken
	closed  bool

	index *index.Index // nil: there is none

	running sync.WaitGroup // what spawn has started; only added to under mu, before closed

	ctx context.Context // ends with close
	end context.CancelFunc
}

func (all *shards) open(q *Queue, node way) {
	all.q, all.node = q, node
	all.byID = map[uint16]*shard{}
	all.offices = map[uint16]*Office{}
	all.changed = make(chan struct{})
	all.ctx, all.end = context.WithCancel(context.Background())
	if q.o.IndexDir != "" {
		all.index = index.New(index.Options{Dir: q.o.IndexDir, FS: cluster.Disk(q.o.Log), View: all.View, Timeline: all.timeline, Log: q.o.Log})
	}
}

// close ends all offices and waits for what runs for them.
func (all *shards) close() {
	all.mu.Lock()
	all.closed = true
	left := all.offices
	all.offices = map[uint16]*Office{}
	all.mu.Unlock()
	all.end()
	for _, o := range left {
		o.End()
	}
	all.running.Wait()
}

// spawn runs f in a goroutine that close waits for; false after close.
func (all *shards) spawn(f func()) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return false
	}
	all.running.Go(f)
	return true
}

// spawnContext is spawn for a function that ends with close.
func (all *shards) spawnContext(f func(context.Context)) bool {
	return all.spawn(func() { f(all.ctx) })
}

// host makes the machine of a shard, when this node gets a replica of it.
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

// shard is the machine of a shard; nil where this node has no replica of it.
func (all *shards) shard(id uint16) *shard {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byID[id]
}

// drop forgets the machine of a shard, when this node has no replica of it any more.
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

// office is the office held of the shard; nil if there is none.
func (all *shards) office(id uint16) *Office {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.offices[id]
}

// heldOffices lists the offices that this node has, in the order of shards. The channel is closed
// when it gets another one.
func (all *shards) heldOffices() ([]*Office, <-chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	held := make([]*Office, 0, len(all.offices))
	for _, o := range all.offices {
		held = append(held, o)
	}
	slices.SortFunc(held, func(a, b *Office) int { return int(a.Shard()) - int(b.Shard()) })
	return held, all.changed
}

func (all *shards) takeOffice(s *shard, term uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return
	}
	all.offices[s.id] = office.New(all.q.offices, s.id, term)
	close(all.changed)
	all.changed = make(chan struct{})
}

func (all *shards) leaveOffice(id uint16) {
	all.mu.Lock()
	o := all.offices[id]
	delete(all.offices, id)
	all.mu.Unlock()
	if o != nil {
		o.End()
	}
}

// Offices calls f for every office that this node gets, in a goroutine of its own, as soon as the
// shard's mail may be delivered. The context of f ends with the office, and f must return soon
// after. Offices returns when ctx has ended and every f has returned.
func (q *Queue) Offices(ctx context.Context, f func(context.Context, *Office)) error {
	return q.shards.eachOffice(ctx, func(ctx context.Context, o *Office) {
		q.unsettled.Recall(ctx, o.Shard())
		var guard sync.WaitGroup
		guard.Go(func() { q.unsettled.Guard(ctx, o.Shard()) })
		f(ctx, o)
		guard.Wait() // ctx has ended
	})
}

// eachOffice is Offices without the wait for mail that must be kept back.
func (all *shards) eachOffice(ctx context.Context, f func(context.Context, *Office)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	given := map[*Office]bool{}
	for {
		held, changed := all.heldOffices()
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
