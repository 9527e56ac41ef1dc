package raftlog

import (
	"sync"
	"time"
)

// Stopwatch tracks the age of the oldest operation in progress. It is safe for concurrent use, and the zero
// value is ready to use.
type Stopwatch struct {
	mu    sync.Mutex // guards the rest
	next  uint64
	since map[uint64]time.Time
}

// Start registers an operation and returns the function that ends it.
func (s *Stopwatch) Start() (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = map[uint64]time.Time{}
	}
	id := s.next
	s.next++
	s.since[id] = time.Now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.since, id)
	}
}

// Oldest returns the age of the oldest operation in progress, or 0 if there is none.
func (s *Stopwatch) Oldest() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	var d time.Duration
	for _, t := range s.since {
		d = max(d, time.Since(t))
	}
	return d
}
