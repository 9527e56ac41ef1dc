package query

import (
	"context"
	"sync"
	"time"
)

// The result of a scan that takes longer than slowScan is cached for scanTTL, or for scanTTLFactor times the duration
// of the scan if that is longer, so that a large queue is not scanned continuously.
const (
	slowScan      = 20 * time.Millisecond
	scanTTL       = 2 * time.Second
	scanTTLFactor = 30
)

// scanCache holds the latest scan of each shard. It is safe for concurrent use.
type scanCache[R any] struct {
	mu     sync.Mutex
	shards map[uint16]*shardScan[R]
}

// shardScan is a running or finished scan of a shard.
type shardScan[R any] struct {
	done     chan struct{} // closed when the scan has finished
	response R
	err      error
	expires  time.Time
	// previous is the response of the scan before this one, or the zero value.
	previous R
}

// previous returns the response of the scan before the running one, or the zero value.
func (c *scanCache[R]) previous(shard uint16) (zero R) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.shards[shard]; s != nil {
		return s.previous
	}
	return zero
}

// isFresh reports whether the scan is still running or its result has not expired.
func (s *shardScan[R]) isFresh() bool {
	select {
	case <-s.done:
		return time.Now().Before(s.expires)
	default:
		return true
	}
}

// get returns the result of a scan of this node's replica. If the caller gives up, the scan continues so that the next
// caller can use its result.
func (c *scanCache[R]) get(ctx context.Context, client *Client, shard uint16, scan func(context.Context, uint16) (R, error)) (zero R, err error) {
	if err := ctx.Err(); err != nil { // otherwise every replica would repeat the slow scan of a leader
		return zero, err
	}
	c.mu.Lock()
	s := c.shards[shard]
	if s == nil || !s.isFresh() {
		old := s
		s = &shardScan[R]{done: make(chan struct{})}
		if old != nil {
			s.previous = old.response
		}
		if !client.o.Spawn(func(ctx context.Context) { s.run(ctx, shard, scan) }) {
			c.mu.Unlock()
			return zero, context.Canceled // the node is shutting down
		}
		if c.shards == nil {
			c.shards = map[uint16]*shardScan[R]{}
		}
		c.shards[shard] = s
	}
	c.mu.Unlock()
	select {
	case <-s.done:
		return s.response, s.err
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}

// run performs the scan.
func (s *shardScan[R]) run(ctx context.Context, shard uint16, scan func(context.Context, uint16) (R, error)) {
	defer close(s.done)
	start := time.Now()
	s.response, s.err = scan(ctx, shard)
	if elapsed := time.Since(start); s.err == nil && elapsed > slowScan {
		s.expires = time.Now().Add(max(scanTTL, scanTTLFactor*elapsed))
	}
}
