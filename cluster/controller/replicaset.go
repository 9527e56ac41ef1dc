package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// ReplicaRunner is a replica that a ReplicaSet can run.
type ReplicaRunner interface {
	// Shard returns the replica's shard.
	Shard() uint16
	// Run runs the replica until ctx is done. It is called once.
	Run(ctx context.Context)
}

// ReplicaSet holds and runs a node's open replicas. It is safe for concurrent use.
type ReplicaSet[R ReplicaRunner] struct {
	running sync.WaitGroup

	mu   sync.RWMutex // guards the rest
	open map[uint16]*replicaSetEntry[R]
	ctx  context.Context // the parent context of all replicas; nil before Start
}

type replicaSetEntry[R ReplicaRunner] struct {
	replica R
	stop    context.CancelFunc // nil until the replica runs
	done    chan struct{}      // closed when Run has returned
}

// NewReplicaSet returns an empty set.
func NewReplicaSet[R ReplicaRunner]() *ReplicaSet[R] {
	return &ReplicaSet[R]{open: map[uint16]*replicaSetEntry[R]{}}
}

// Get returns the open replica of the shard.
func (s *ReplicaSet[R]) Get(shard uint16) (r R, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e := s.open[shard]
	if e == nil {
		return r, false
	}
	return e.replica, true
}

// All returns the open replicas in order of shard.
func (s *ReplicaSet[R]) All() []R {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]R, 0, len(s.open))
	for _, shard := range slices.Sorted(maps.Keys(s.open)) {
		all = append(all, s.open[shard].replica)
	}
	return all
}

// Add adds a replica for a shard that has none. It runs immediately if Start has been called.
func (s *ReplicaSet[R]) Add(r R) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := &replicaSetEntry[R]{replica: r, done: make(chan struct{})}
	s.open[r.Shard()] = e
	if s.ctx != nil {
		s.runLocked(e)
	}
}

// Start runs all current and future replicas until ctx is done.
func (s *ReplicaSet[R]) Start(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ctx = ctx
	for _, e := range s.open {
		s.runLocked(e)
	}
}

// runLocked runs a replica in a new goroutine.
func (s *ReplicaSet[R]) runLocked(e *replicaSetEntry[R]) {
	ctx, stop := context.WithCancel(s.ctx)
	e.stop = stop
	s.running.Go(func() {
		defer close(e.done)
		defer stop()
		e.replica.Run(ctx)
	})
}

// Wait blocks until all replicas have stopped. It must not be called concurrently with Add.
func (s *ReplicaSet[R]) Wait() { s.running.Wait() }

// Remove stops a replica, waits for it and removes it from the set. It must be called after Start.
func (s *ReplicaSet[R]) Remove(shard uint16) (r R, ok bool) {
	s.mu.Lock()
	e := s.open[shard]
	delete(s.open, shard)
	s.mu.Unlock()
	if e == nil {
		return r, false
	}
	e.stop()
	<-e.done
	return e.replica, true
}
