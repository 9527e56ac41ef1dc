package delivery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// gateWait is how long a caller waits for a slot before the key is considered slow.
	gateWait = 20 * time.Millisecond
	// fastThreshold is the longest time a slot may be held for its key to count as fast. Callers wait this
	// long for a fast key: the holders may only be short of CPU, and a rejected message waits seconds for the
	// next sweep.
	fastEnough = time.Second
	// longWaitCooldown is how long such long waits are disabled after one has timed out. When a resolver
	// fails, many keys become slow at once, and each wait blocks all other mail of the caller.
	longWaitsRest = 30 * time.Second
	// maxFastKeys limits the number of keys remembered as fast.
	mostFast = 16384
)

// gate limits concurrency per key, and across all keys that are not known to be fast. It is safe for
// concurrent use.
type gate struct {
	most int64
	// unproven holds the slots shared by keys that are not known to be fast.
	strangers *semaphore.Weighted

	mu    sync.Mutex
	doors map[string]*door
	fast  map[string]struct{}
	// stuck is set if a wait for an unproven slot timed out or the last holder was slow. Callers then do not
	// wait for one.
	stuck bool
	// noLongWait is the time until which fast keys get only the short wait.
	noLongWait time.Time
}

// keySlots holds the slots of a key that has holders or waiters.
type door struct {
	inside *semaphore.Weighted
	// users counts holders and waiters. The last one deletes the entry.
	users int
	// slow is set when a wait for a slot has timed out.
	slow bool
}

// newGate returns a gate with perKey slots for each key and unproven slots shared by all keys not known to be
// fast.
func newGate(most, strangers int) *gate {
	return &gate{most: int64(most), strangers: semaphore.NewWeighted(int64(strangers)), doors: map[string]*door{}, fast: map[string]struct{}{}}
}

// Enter acquires a slot for key and returns the function that releases it. If none is free it waits briefly,
// since most keys are fast. After a timeout it fails without waiting until a holder has left.
func (g *gate) Enter(ctx context.Context, key string) (leave func(), ok bool) {
	g.mu.Lock()
	d := g.doors[key]
	if d == nil {
		d = &door{inside: semaphore.NewWeighted(g.most)}
		g.doors[key] = d
	}
	d.users++
	slow, stuck := d.slow, g.stuck
	_, fast := g.fast[key]
	wait := gateWait
	if fast && !slow && time.Now().After(g.noLongWait) {
		wait = fastEnough
	}
	g.mu.Unlock()
	if !acquire(ctx, d.inside, wait, slow) {
		if wait == fastEnough {
			g.mu.Lock()
			g.noLongWait = time.Now().Add(longWaitsRest)
			g.mu.Unlock()
		}
		g.away(key, true)
		return nil, false
	}
	if !fast && !acquire(ctx, g.strangers, gateWait, stuck) {
		d.inside.Release(1)
		g.away(key, slow)
		g.mu.Lock()
		g.stuck = true
		g.mu.Unlock()
		return nil, false
	}
	began := time.Now()
	return func() {
		if !fast {
			g.strangers.Release(1)
		}
		g.learn(key, !fast, time.Since(began) <= fastEnough)
		d.inside.Release(1)
		g.away(key, false)
	}, true
}

// acquire takes one slot and reports success. It waits up to wait for it, unless noWait is set.
func acquire(ctx context.Context, places *semaphore.Weighted, wait time.Duration, inVain bool) bool {
	if places.TryAcquire(1) {
		return true
	}
	if inVain {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return places.Acquire(ctx, 1) == nil
}

// recordSpeed records whether the last use of key was fast.
func (g *gate) learn(key string, stranger, fast bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if stranger {
		g.stuck = !fast
	}
	if !fast {
		delete(g.fast, key)
		return
	}
	if _, known := g.fast[key]; !known && len(g.fast) >= mostFast {
		for other := range g.fast { // map iteration order is random, so this evicts a random key
			delete(g.fast, other)
			break
		}
	}
	g.fast[key] = struct{}{}
}

// dropUser unregisters a holder or waiter of key and sets the key's slow flag.
func (g *gate) away(key string, slow bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := g.doors[key]
	d.slow = slow
	if d.users--; d.users == 0 {
		delete(g.doors, key)
	}
}
