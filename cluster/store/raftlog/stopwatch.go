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
func (w *Stopwatch) Start() (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since == nil {
		w.since = map[uint64]time.Time{}
	}
	id := w.next
	w.next++
	w.since[id] = time.Now()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.since, id)
	}
}

// Oldest returns the age of the oldest operation in progress, or 0 if there is none.
func (w *Stopwatch) Oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var d time.Duration
	for _, t := range w.since {
		d = max(d, time.Since(t))
	}
	return d
}
