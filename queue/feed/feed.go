package feed

import (
	"context"
	"errors"
	"slices"
	"sync"
)

const (
	// minRetained is the minimum number of recent records retained for new followers: more than one store
	// batch.
	minRetained = 1024
	// DefaultMaxPending is how far a follower may fall behind.
	DefaultMaxPending = 32768
)

// ErrBehind means that the follower fell behind and lost records.
var ErrBehind = errors.New("stopped following queue events because the client read them too slowly; start following again")

// ErrClosed means that the feed has ended on this node.
var ErrClosed = errors.New("stopped following queue events because this node no longer has a replica of the shard; start following again")

// Feed delivers records to followers in the order of Publish. It is safe for concurrent use.
type Feed[R any] struct {
	mu        sync.Mutex
	recent    []R
	followers map[*Follower[R]]struct{}
	closed    bool
}

// Follower is a subscription to a Feed.
type Follower[R any] struct {
	feed *Feed[R]
	// Guarded by feed.mu:
	pending []R
	overrun bool

	maxPending int // how many may wait
	wake       chan struct{}
}

// Publish sends records to all followers without blocking.
func (f *Feed[R]) Publish(records []R) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recent = append(f.recent, records...)
	if old := len(f.recent) - minRetained; old > minRetained {
		f.recent = slices.Delete(f.recent, 0, old)
	}
	for w := range f.followers {
		w.pending = append(w.pending, records...)
		if len(w.pending) > w.maxPending {
			w.pending = nil
			w.overrun = true
		}
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// MarkOverrun makes all followers fail with ErrBehind, because a snapshot has bypassed the feed.
func (f *Feed[R]) MarkOverrun() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recent = nil
	for w := range f.followers {
		w.pending = nil
		w.overrun = true
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// Close ends the feed. Followers get ErrClosed after the last record.
func (f *Feed[R]) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for w := range f.followers {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// Follow subscribes to the feed, starting with the retained records. maxPending limits the unread records.
func (f *Feed[R]) Follow(maxPending int) *Follower[R] {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := &Follower[R]{feed: f, pending: slices.Clone(f.recent), maxPending: maxPending, wake: make(chan struct{}, 1)}
	if f.followers == nil {
		f.followers = map[*Follower[R]]struct{}{}
	}
	f.followers[w] = struct{}{}
	return w
}

// Next waits for records and returns all that there are. It fails with
// ErrBehind, with ErrClosed after the last record, or with the context's error.
func (f *Follower[R]) Next(ctx context.Context) ([]R, error) {
	for {
		f.feed.mu.Lock()
		records := f.pending
		overrun := f.overrun
		closed := f.feed.closed
		f.pending = nil
		f.feed.mu.Unlock()
		switch {
		case overrun:
			return nil, ErrBehind
		case len(records) > 0:
			return records, nil
		case closed:
			return nil, ErrClosed
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Take returns the pending records without blocking, and reuses buffer for the next ones. It fails as Next
// does, but can continue after ErrBehind.
func (f *Follower[R]) Take(buffer []R) ([]R, error) {
	f.feed.mu.Lock()
	defer f.feed.mu.Unlock()
	records := f.pending
	f.pending = buffer[:0]
	switch {
	case f.overrun:
		f.overrun = false
		return records, ErrBehind
	case len(records) == 0 && f.feed.closed:
		return records, ErrClosed
	}
	return records, nil
}

// Close ends the subscription.
func (f *Follower[R]) Close() {
	f.feed.mu.Lock()
	defer f.feed.mu.Unlock()
	delete(f.feed.followers, f)
}
