package query

import (
	"sync"
	"time"

	"quorumta/queue/state"
)

const (
	// maxExactDue is the largest due count that is recomputed on every call.
	maxExactDue = 10000
	// A larger count is cached for dueTTL, or for dueTTLFactor times the time it took to compute if that is
	// longer.
	dueTTL       = 10 * time.Second
	dueTTLFactor = 50
)

// dueCache caches the number of due messages in each shard. The state cannot maintain a counter, because
// messages become due as time passes, and counting a million of them for every metrics scrape would be too
// expensive.
type dueCache struct {
	mu     sync.Mutex
	shards map[uint16]dueCount
}

type dueCount struct {
	count     uint64
	messages  uint64    // queued messages at the time of the count
	expiresAt time.Time // cache expiry
}

// estimate extrapolates the due count from the current number of queued messages. It assumes that every
// message added or removed since the count was due.
func (c dueCount) estimate(messages uint64) uint64 {
	if messages >= c.messages {
		return c.count + messages - c.messages
	}
	return c.count - min(c.count, c.messages-messages)
}

// CountDue returns the number of messages in a shard that are due at now. Above 10,000, the result may be an
// estimate based on a recent count.
func (client *Client) CountDue(shard uint16, r state.Reader, now time.Time) uint64 {
	t := &client.dueCache
	t.mu.Lock()
	cached := t.shards[shard]
	t.mu.Unlock()
	start := time.Now()
	if cached.count > maxExactDue && start.Before(cached.expiresAt) {
		return cached.estimate(state.ReadCounts(r).Messages)
	}
	messages := state.ReadCounts(r).Messages
	count := state.CountDue(r, now)
	finishedAt := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shards == nil {
		t.shards = map[uint16]dueCount{}
	}
	t.shards[shard] = dueCount{count, messages, finishedAt.Add(max(dueTTL, dueTTLFactor*finishedAt.Sub(start)))}
	return count
}
