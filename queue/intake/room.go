package intake

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// mostFlying bounds the bytes of content that are under way from this node to a shard (PROTOCOL
// 12): those of parts, and those of whole messages. An upload that finds no room waits, and its
// client with it. Without the bound the shard would refuse parts when it has too many, and their
// messages would have to begin again. And over a thin line messages would come to the shard after
// their clients have given up.
const mostFlying = 4 << 20

// errNoRoom is an errElsewhere: nothing was proposed, and the shard's leader may hang.
var errNoRoom = fmt.Errorf("%w: too much data is waiting to be committed to the shard", errElsewhere)

// rooms counts the bytes that are under way to each shard.
type rooms struct {
	mu     sync.Mutex
	shards map[uint16]*semaphore.Weighted
}

// enter waits for room; what it returns is called when the part has arrived.
func (r *rooms) enter(ctx context.Context, shard uint16, bytes int) (leave func(), err error) {
	r.mu.Lock()
	if r.shards == nil {
		r.shards = map[uint16]*semaphore.Weighted{}
	}
	room := r.shards[shard]
	if room == nil {
		room = semaphore.NewWeighted(mostFlying)
		r.shards[shard] = room
	}
	r.mu.Unlock()
	if err := room.Acquire(ctx, int64(bytes)); err != nil {
		return nil, err
	}
	return func() { room.Release(int64(bytes)) }, nil
}

// await waits for room for a message that brings its content, for patience at most. Nothing of it
// was proposed when that fails.
func (r *rooms) await(ctx context.Context, shard uint16, bytes int, patience time.Duration) (leave func(), err error) {
	if bytes == 0 {
		return func() {}, nil // its parts have had room
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if leave, err = r.enter(ctx, shard, bytes); err != nil {
		return nil, fmt.Errorf("%w: %d: %w", errNoRoom, shard, err)
	}
	return leave, nil
}
