package stats

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/queue/call"
)

// The calls between nodes: which sheets one has, and some of them.
const (
	callWeights = "stats.weights"
	callSheets  = "stats.sheets"
)

const (
	// copyEvery is how often a node asks the others for the sheets of the last minutes. One time in
	// allEvery it asks for all.
	copyEvery   = 15 * time.Second
	lastMinutes = 3
	allEvery    = 20
	// copyTime bounds that, and copyAtOnce the sheets of one call.
	copyTime   = 30 * time.Second
	copyAtOnce = 8
)

// Handlers answer the calls of other nodes, by their names.
func (k *Keeper) Handlers() map[string]call.Handler {
	return map[string]call.Handler{
		callWeights: call.HandlerOf(func(ctx context.Context, from int64) (map[sheetID]uint64, error) {
			if err := k.ready(ctx); err != nil {
				return nil, err
			}
			k.count(true)
			return k.store.weights(from), nil
		}),
		callSheets: call.HandlerOf(func(_ context.Context, ids []sheetID) (map[sheetID][]byte, error) {
			sheets := map[sheetID][]byte{}
			for _, id := range ids[:min(len(ids), copyAtOnce)] {
				sheets[id] = k.store.data(id)
			}
			return sheets, nil
		}),
	}
}

// ready waits until the files are known.
func (k *Keeper) ready(ctx context.Context) error {
	select {
	case <-k.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// copyAll copies from the others until ctx ends. A node that was not heard the last time is asked for all.
func (k *Keeper) copyAll(ctx context.Context) {
	var heard []string
	for turn, wait := 0, time.Second; pause(ctx, wait); turn, wait = turn+1, copyEvery {
		if turn%allEvery == 0 {
			heard = nil
		}
		before := heard
		heard = nil
		k.count(true) // what is counted here need not be copied
		for _, node := range k.o.Others() {
			from := int64(0)
			if slices.Contains(before, node) {
				from = minuteOf(k.o.Now()) - lastMinutes
			}
			copying, cancel := context.WithTimeout(ctx, copyTime)
			if k.copyFrom(copying, node, from) == nil {
				heard = append(heard, node)
			}
			cancel()
		}
	}
}

// refreshTime is how long a reader waits for the newest counts of other nodes.
const refreshTime = time.Second

// refresh brings the store up to date for a reader, as far as the others answer soon.
func (k *Keeper) refresh(ctx context.Context) error {
	if err := k.ready(ctx); err != nil {
		return err
	}
	k.count(true)
	ctx, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	var all sync.WaitGroup
	for _, node := range k.o.Others() {
		all.Go(func() { _ = k.copyFrom(ctx, node, minuteOf(k.o.Now())-lastMinutes) })
	}
	all.Wait()
	return nil
}

// copyFrom copies the sheets from a minute on in which another node has seen more.
func (k *Keeper) copyFrom(ctx context.Context, node string, from int64) error {
	theirs, err := call.Do[int64, map[sheetID]uint64](ctx, k.o.Call, node, callWeights, from)
	if err != nil {
		return err
	}
	var better []sheetID
	now := k.o.Now()
	for id, weight := range theirs {
		if ours, _ := k.store.weight(id); weight > ours && validID.MatchString(string(id)) && !id.outdated(now) {
			better = append(better, id)
		}
	}
	for ids := range slices.Chunk(better, copyAtOnce) {
		sheets, err := call.Do[[]sheetID, map[sheetID][]byte](ctx, k.o.Call, node, callSheets, ids)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if s, err := decode(sheets[id], nothing); err == nil {
				k.store.put(id, stored{s.weight, sheets[id]})
			}
		}
	}
	return nil
}
