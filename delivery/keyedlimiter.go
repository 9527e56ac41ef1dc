package delivery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// slotWait is how long a caller waits for a slot before the key is considered slow.
	slotWait = 20 * time.Millisecond
	// fastThreshold is the longest time a slot may be held for its key to count as fast. Callers wait this
	// long for a fast key: the holders may only be short of CPU, and a rejected message waits seconds for the
	// next sweep.
	fastThreshold = time.Second
	// longWaitCooldown is how long such long waits are disabled after one has timed out. When a resolver
	// fails, many keys become slow at once, and each wait blocks all other mail of the caller.
	longWaitCooldown = 30 * time.Second
	// maxFastKeys limits the number of keys remembered as fast.
	maxFastKeys = 16384
)

// keyedLimiter limits concurrency per key, and across all keys that are not known to be fast. It is safe for
// concurrent use.
type keyedLimiter struct {
	perKey int64
	// sharedSlots holds the slots shared by keys that are not known to be fast.
	sharedSlots *semaphore.Weighted

	mu       sync.Mutex
	keys     map[string]*keySlots
	fastKeys map[string]struct{}
	// sharedSlotsStuck is set if a wait for a shared slot timed out or the last holder was slow. Callers then do not
	// wait for one.
	sharedSlotsStuck bool
	// shortWaitUntil is the time until which fast keys get only the short wait.
	shortWaitUntil time.Time
}

// keySlots holds the slots of a key that has holders or waiters.
type keySlots struct {
	slots *semaphore.Weighted
	// users counts holders and waiters. The last one deletes the entry.
	users int
	// slow is set when a wait for a slot has timed out.
	slow bool
}

// newKeyedLimiter returns a limiter with perKey slots for each key, and a further number of slots, shared, for all keys
// that are not known to be fast.
func newKeyedLimiter(perKey, shared int) *keyedLimiter {
	return &keyedLimiter{
		perKey: int64(perKey), sharedSlots: semaphore.NewWeighted(int64(shared)), keys: map[string]*keySlots{}, fastKeys: map[string]struct{}{},
	}
}

// Acquire acquires a slot for key and returns the function that releases it. If none is free it waits briefly,
// since most keys are fast. After a timeout it fails without waiting until a holder has left.
func (g *keyedLimiter) Acquire(ctx context.Context, key string) (release func(), ok bool) {
	g.mu.Lock()
	// Each key has its own slots. A key that is not known to be fast also needs one of the shared slots.
	keyState := g.keys[key]
	if keyState == nil {
		keyState = &keySlots{slots: semaphore.NewWeighted(g.perKey)}
		g.keys[key] = keyState
	}
	keyState.users++
	slow := keyState.slow
	stuck := g.sharedSlotsStuck
	_, fast := g.fastKeys[key]
	wait := slotWait
	if fast && !slow && time.Now().After(g.shortWaitUntil) {
		wait = fastThreshold
	}
	g.mu.Unlock()
	if !acquireSlot(ctx, keyState.slots, wait, slow) {
		if wait == fastThreshold {
			g.mu.Lock()
			g.shortWaitUntil = time.Now().Add(longWaitCooldown)
			g.mu.Unlock()
		}
		g.dropUser(key, true)
		return nil, false
	}
	if !fast && !acquireSlot(ctx, g.sharedSlots, slotWait, stuck) {
		keyState.slots.Release(1)
		g.dropUser(key, slow)
		g.mu.Lock()
		g.sharedSlotsStuck = true
		g.mu.Unlock()
		return nil, false
	}
	start := time.Now()
	return func() {
		if !fast {
			g.sharedSlots.Release(1)
		}
		g.recordSpeed(key, !fast, time.Since(start) <= fastThreshold)
		keyState.slots.Release(1)
		g.dropUser(key, false)
	}, true
}

// acquireSlot takes one slot and reports success. It waits up to wait for it, unless noWait is set.
func acquireSlot(ctx context.Context, slots *semaphore.Weighted, wait time.Duration, noWait bool) bool {
	if slots.TryAcquire(1) {
		return true
	}
	if noWait {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return slots.Acquire(ctx, 1) == nil
}

// recordSpeed records whether the last use of key was fast.
func (g *keyedLimiter) recordSpeed(key string, unproven, fast bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if unproven {
		g.sharedSlotsStuck = !fast
	}
	if !fast {
		delete(g.fastKeys, key)
		return
	}
	if _, known := g.fastKeys[key]; !known && len(g.fastKeys) >= maxFastKeys {
		for other := range g.fastKeys { // map iteration order is random, so this evicts a random key
			delete(g.fastKeys, other)
			break
		}
	}
	g.fastKeys[key] = struct{}{}
}

// dropUser unregisters a holder or waiter of key and sets the key's slow flag.
func (g *keyedLimiter) dropUser(key string, slow bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := g.keys[key]
	d.slow = slow
	d.users--
	if d.users == 0 {
		delete(g.keys, key)
	}
}
