package stats

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/queue/call"
)

// The RPCs that list a node's buckets with their weights, and that fetch buckets.
const (
	callWeights = "stats.weights"
	callBuckets = "stats.sheets"
)

const (
	// copyEvery is how often a node compares its buckets of the last minutes with those of the other nodes.
	// Every allEvery rounds it compares all buckets.
	copyEvery   = 15 * time.Second
	lastMinutes = 3
	allEvery    = 20
	// copyTimeout limits the copying from one node, and copyAtOnce the buckets in one RPC.
	copyTimeout = 30 * time.Second
	copyAtOnce  = 8
)

// Handlers returns the RPC handlers, by method name, that serve buckets to other nodes.
func (k *Keeper) Handlers() map[string]call.Handler {
	return map[string]call.Handler{
		callWeights: call.HandlerOf(func(ctx context.Context, from int64) (map[bucketID]uint64, error) {
			if err := k.waitLoaded(ctx); err != nil {
				return nil, err
			}
			k.countPending(true)
			return k.store.weights(from), nil
		}),
		callSeconds: call.HandlerOf(func(ctx context.Context, from int64) (tallies, error) {
			if err := k.waitLoaded(ctx); err != nil {
				return nil, err
			}
			k.countPending(false)
			return k.live.ownFrom(from), nil
		}),
		callBuckets: call.HandlerOf(func(_ context.Context, ids []bucketID) (map[bucketID][]byte, error) {
			sheets := map[bucketID][]byte{}
			for _, id := range ids[:min(len(ids), copyAtOnce)] {
				sheets[id] = k.store.data(id)
			}
			return sheets, nil
		}),
	}
}

// waitLoaded waits until the bucket files have been loaded or ctx is done.
func (k *Keeper) waitLoaded(ctx context.Context) error {
	select {
	case <-k.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// copyLoop periodically copies buckets from the other nodes until ctx is done. It compares all buckets with a
// node that failed to respond in the previous round.
func (k *Keeper) copyLoop(ctx context.Context) {
	var heard []string
	for turn, wait := 0, time.Second; pause(ctx, wait); turn, wait = turn+1, copyEvery {
		if turn%allEvery == 0 {
			heard = nil
		}
		before := heard
		heard = nil
		k.countPending(true) // buckets that are complete here need not be copied
		for _, node := range k.o.Others() {
			from := int64(0)
			if slices.Contains(before, node) {
				from = minuteOf(k.o.Now()) - lastMinutes
			}
			copying, cancel := context.WithTimeout(ctx, copyTimeout)
			if k.copyFrom(copying, node, from) == nil {
				heard = append(heard, node)
			}
			cancel()
		}
	}
}

// refreshTimeout is how long a query waits for the latest counts from other nodes.
const refreshTimeout = time.Second

// refresh updates the store before a query, with the local counts and those of the nodes that respond within
// refreshTimeout.
func (k *Keeper) refresh(ctx context.Context) error {
	if err := k.waitLoaded(ctx); err != nil {
		return err
	}
	k.countPending(true)
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, node := range k.o.Others() {
		all.Go(func() { _ = k.copyFrom(ctx, node, minuteOf(k.o.Now())-lastMinutes) })
	}
	all.Wait()
	return nil
}

// copyFrom copies the buckets, starting at minute from, that have a greater weight on the other node than
// here.
func (k *Keeper) copyFrom(ctx context.Context, node string, from int64) error {
	theirs, err := call.Do[int64, map[bucketID]uint64](ctx, k.o.Call, node, callWeights, from)
	if err != nil {
		return err
	}
	var better []bucketID
	now := k.o.Now()
	for id, weight := range theirs {
		if ours, _ := k.store.weight(id); weight > ours && validID.MatchString(string(id)) && !id.expired(now) {
			better = append(better, id)
		}
	}
	for ids := range slices.Chunk(better, copyAtOnce) {
		sheets, err := call.Do[[]bucketID, map[bucketID][]byte](ctx, k.o.Call, node, callBuckets, ids)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if s, err := decode(sheets[id], noRows); err == nil {
				k.store.put(id, stored{s.weight, sheets[id]})
			}
		}
	}
	return nil
}
