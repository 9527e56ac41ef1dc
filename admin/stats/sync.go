package stats

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// The RPCs that list a node's buckets with their weights, and that fetch buckets.
const (
	callWeights rpc.Method[int64, map[bucketID]uint64]      = "stats.weights"
	callBuckets rpc.Method[[]bucketID, map[bucketID][]byte] = "stats.sheets"
)

const (
	// copyInterval is how often a node compares its buckets of the last minutes with those of the other nodes.
	// Every fullCopyRounds rounds it compares all buckets.
	copyInterval   = 15 * time.Second
	recentMinutes  = 3
	fullCopyRounds = 20
	// copyTimeout limits the copying from one node, and copyBatchSize the buckets in one RPC.
	copyTimeout   = 30 * time.Second
	copyBatchSize = 8
)

// Handlers returns the RPC handlers, by method name, that serve buckets to other nodes.
func (c *Collector) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callWeights.Handle(handlers, func(ctx context.Context, from int64) (map[bucketID]uint64, error) {
		if err := c.waitLoaded(ctx); err != nil {
			return nil, err
		}
		c.countPending(true)
		return c.store.weights(from), nil
	})
	callSeconds.Handle(handlers, func(ctx context.Context, from int64) (countsBySecond, error) {
		if err := c.waitLoaded(ctx); err != nil {
			return nil, err
		}
		c.countPending(false)
		return c.live.ownFrom(from), nil
	})
	callBuckets.Handle(handlers, func(_ context.Context, ids []bucketID) (map[bucketID][]byte, error) {
		buckets := map[bucketID][]byte{}
		for _, id := range ids[:min(len(ids), copyBatchSize)] {
			buckets[id] = c.store.data(id)
		}
		return buckets, nil
	})
	return handlers
}

// waitLoaded waits until the bucket files have been loaded or ctx is done.
func (c *Collector) waitLoaded(ctx context.Context) error {
	select {
	case <-c.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// copyLoop periodically copies buckets from the other nodes until ctx is done. It compares all buckets with a
// node that failed to respond in the previous round.
func (c *Collector) copyLoop(ctx context.Context) {
	var responded []string
	for round, wait := 0, time.Second; timeutil.Sleep(ctx, wait); round, wait = round+1, copyInterval {
		if round%fullCopyRounds == 0 {
			responded = nil
		}
		before := responded
		responded = nil
		c.countPending(true) // buckets that are complete here need not be copied
		for _, node := range c.o.Peers() {
			from := int64(0)
			if slices.Contains(before, node) {
				from = minuteOf(c.o.Now()) - recentMinutes
			}
			copyCtx, cancel := context.WithTimeout(ctx, copyTimeout)
			if c.copyFrom(copyCtx, node, from) == nil {
				responded = append(responded, node)
			}
			cancel()
		}
	}
}

// refreshTimeout is how long a query waits for the latest counts from other nodes.
const refreshTimeout = time.Second

// refresh updates the store before a query, with the local counts and those of the nodes that respond within
// refreshTimeout.
func (c *Collector) refresh(ctx context.Context) error {
	if err := c.waitLoaded(ctx); err != nil {
		return err
	}
	c.countPending(true)
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	var fetches sync.WaitGroup
	for _, node := range c.o.Peers() {
		fetches.Go(func() { _ = c.copyFrom(ctx, node, minuteOf(c.o.Now())-recentMinutes) })
	}
	fetches.Wait()
	return nil
}

// copyFrom copies the buckets, starting at minute from, that have a greater weight on the other node than
// here.
func (c *Collector) copyFrom(ctx context.Context, node string, from int64) error {
	remote, err := callWeights.Call(ctx, c.o.Call, node, from)
	if err != nil {
		return err
	}
	var newer []bucketID
	now := c.o.Now()
	for id, weight := range remote {
		if local, _ := c.store.weight(id); weight > local && validID.MatchString(string(id)) && !id.expired(now) {
			newer = append(newer, id)
		}
	}
	for ids := range slices.Chunk(newer, copyBatchSize) {
		buckets, err := callBuckets.Call(ctx, c.o.Call, node, ids)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if s, err := decodeBucket(buckets[id], noRows); err == nil {
				c.store.put(id, encodedBucket{s.weight, buckets[id]})
			}
		}
	}
	return nil
}
