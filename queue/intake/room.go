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

// errNoRoom is an errElsewhere: nothing was proposed, and the shard's leader may hang.
var errNoRoom = fmt.Errorf("%w: too much data is waiting to be committed", errElsewhere)

// inFlightLimiter limits the bytes in flight to each shard.
type inFlightLimiter struct {
	mu     sync.Mutex
	shards map[uint16]*semaphore.Weighted
}

// acquire waits for capacity to send bytes to the shard, and returns the function that releases it.
func (r *inFlightLimiter) acquire(ctx context.Context, shard uint16, bytes int) (leave func(), err error) {
	r.mu.Lock()
	if r.shards == nil {
		r.shards = map[uint16]*semaphore.Weighted{}
	}
	room := r.shards[shard]
	if room == nil {
		room = semaphore.NewWeighted(maxInFlightBytes)
		r.shards[shard] = room
	}
	r.mu.Unlock()
	if err := room.Acquire(ctx, int64(bytes)); err != nil {
		return nil, err
	}
	return func() { room.Release(int64(bytes)) }, nil
}

// acquireWithin is acquire with a timeout, for a single-part message. On failure nothing has been proposed.
func (r *inFlightLimiter) acquireWithin(ctx context.Context, shard uint16, bytes int, patience time.Duration) (leave func(), err error) {
	if bytes == 0 {
		return func() {}, nil // its parts were already accounted for
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if leave, err = r.acquire(ctx, shard, bytes); err != nil {
		return nil, fmt.Errorf("%w (shard %d): %w", errNoRoom, shard, err)
	}
	return leave, nil
}
