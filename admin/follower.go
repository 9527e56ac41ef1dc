package admin

import (
	"context"
	"sync"
	"time"

	"quorumta/queue"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// maxBufferedRecords is the maximum number of new records that a follower buffers.
const maxBufferedRecords = 100_000

// recordFollower buffers new records while a stream is busy, for example with sending the history.
type recordFollower struct {
	mu      sync.Mutex
	records []state.Record
	err     error // why following ended
	done    bool
	wake    chan struct{}
	running sync.WaitGroup
}

// start begins to buffer new records in a goroutine, until ctx is done or the buffer is full.
func (f *recordFollower) start(ctx context.Context, q *queue.Queue) {
	f.wake = make(chan struct{}, 1)
	f.running.Go(func() {
		err := q.Follow(ctx, func(r state.Record) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.records = append(f.records, r)
			f.signal()
			return len(f.records) < maxBufferedRecords
		})
		if err == nil && ctx.Err() == nil {
			err = feed.ErrBehind
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.err = err
		f.done = true
		f.signal()
	})
}

// signal wakes a goroutine that is waiting in next, without blocking.
func (f *recordFollower) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// next waits for buffered records and returns them. It returns nil, nil when it is time to poll for
// rejections, or when ctx is done.
func (f *recordFollower) next(ctx context.Context) ([]state.Record, error) {
	for {
		f.mu.Lock()
		records := f.records
		done := f.done
		err := f.err
		f.records = nil
		f.mu.Unlock()
		if len(records) > 0 || done {
			return records, err
		}
		select {
		case <-f.wake:
		case <-time.After(rejectionPollInterval):
			return nil, nil
		case <-ctx.Done():
			return nil, nil
		}
	}
}

// wait waits for the follower's goroutine to exit. Cancel its context first.
func (f *recordFollower) wait() { f.running.Wait() }
