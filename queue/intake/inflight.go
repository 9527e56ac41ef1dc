package intake

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// maxInFlightBytes limits the content in flight from this node to one shard (PROTOCOL 12), separately for
// parts and for whole messages. Uploads wait for capacity. Otherwise the shard would reject parts, and on a
// slow link messages would arrive after their clients had given up.
const maxInFlightBytes = 4 << 20

// errBackpressure is an errTryOtherShard: nothing was proposed, and the shard's leader may hang.
var errBackpressure = fmt.Errorf("%w: too much data is waiting to be committed", errTryOtherShard)

// inFlightLimiter limits the bytes in flight to each shard.
type inFlightLimiter struct {
	mu     sync.Mutex
	shards map[uint16]*semaphore.Weighted
}

// semaphoreFor returns the shard's semaphore, which it creates if necessary.
func (l *inFlightLimiter) semaphoreFor(shard uint16) *semaphore.Weighted {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shards == nil {
		l.shards = map[uint16]*semaphore.Weighted{}
	}
	sem := l.shards[shard]
	if sem == nil {
		sem = semaphore.NewWeighted(maxInFlightBytes)
		l.shards[shard] = sem
	}
	return sem
}

// acquire waits for capacity to send bytes to the shard, and returns the function that releases it.
func (l *inFlightLimiter) acquire(ctx context.Context, shard uint16, bytes int) (release func(), err error) {
	sem := l.semaphoreFor(shard)
	if err := sem.Acquire(ctx, int64(bytes)); err != nil {
		return nil, err
	}
	return func() { sem.Release(int64(bytes)) }, nil
}

// acquireWithin is acquire with a timeout, for a single-part message. On failure nothing has been proposed.
func (l *inFlightLimiter) acquireWithin(ctx context.Context, shard uint16, bytes int, timeout time.Duration) (release func(), err error) {
	if bytes == 0 {
		return func() {}, nil // its parts were already accounted for
	}
	if sem := l.semaphoreFor(shard); ctx.Err() == nil && sem.TryAcquire(int64(bytes)) { // the usual case needs no timer
		return func() { sem.Release(int64(bytes)) }, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	release, err = l.acquire(ctx, shard, bytes)
	if err != nil {
		return nil, fmt.Errorf("%w (shard %d): %w", errBackpressure, shard, err)
	}
	return release, nil
}
