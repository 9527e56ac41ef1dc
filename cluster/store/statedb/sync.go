package statedb

import "sync"

// sharedSync implements group commit for a file: all requests made during one sync share the next.
type sharedSync struct {
	mu      sync.Mutex // guards the rest
	running bool
	waiting *syncCall // the next sync; nil until it is requested
}

// syncCall is one sync call and its result.
type syncCall struct {
	done chan struct{}
	err  error // set before done is closed
}

// request schedules a sync to start once none is running, and returns a function that waits for it.
func (s *sharedSync) request(sync func() error) (wait func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = &syncCall{done: make(chan struct{})}
	}
	call := s.waiting
	if !s.running {
		s.running = true
		go s.run(sync)
	}
	return func() error {
		<-call.done
		return call.err
	}
}

// run performs syncs until no more are requested.
func (s *sharedSync) run(sync func() error) {
	for {
		s.mu.Lock()
		now := s.waiting
		s.waiting = nil
		s.running = now != nil
		s.mu.Unlock()
		if now == nil {
			return
		}
		now.err = sync()
		close(now.done)
	}
}
