package admin

import (
	"context"
	"sync"
	"time"

	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// mostHeld is how many new records wait while the history is told.
const mostHeld = 100_000

// follower keeps what happens until it is asked for.
type follower struct {
	mu      sync.Mutex
	records []state.Record
	ended   error // why nothing follows
	over    bool
	wake    chan struct{}
	running sync.WaitGroup
}

// begin follows until ctx ends.
func (f *follower) begin(ctx context.Context, s *Server) {
	f.wake = make(chan struct{}, 1)
	f.running.Go(func() {
		err := s.queue.Follow(ctx, func(r state.Record) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.records = append(f.records, r)
			f.signal()
			return len(f.records) < mostHeld
		})
		if err == nil && ctx.Err() == nil {
			err = feed.ErrBehind
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.ended, f.over = err, true
		f.signal()
	})
}

func (f *follower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// next waits for records, until it is time to look for refusals. There are none, and no error, once ctx
// has ended.
func (f *follower) next(ctx context.Context) ([]state.Record, error) {
	for {
		f.mu.Lock()
		records, over, err := f.records, f.over, f.ended
		f.records = nil
		f.mu.Unlock()
		if len(records) > 0 || over {
			return records, err
		}
		select {
		case <-f.wake:
		case <-time.After(refusalsEvery):
			return nil, nil
		case <-ctx.Done():
			return nil, nil
		}
	}
}

// wait waits until nothing of it is running. Its context must have ended.
func (f *follower) wait() { f.running.Wait() }
