package delivery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// gateWait is how long it takes to see that a key is slow.
	gateWait = 20 * time.Millisecond
	// fastEnough is how fast a key is that need not stand behind others. One that was so fast
	// is waited for as long: those inside may only lack the processor, and a message that is
	// turned away waits seconds for a sweep.
	fastEnough = time.Second
	// longWaitsRest is for how long no key is waited for that long after it was in vain: many
	// become slow at once where a resolver fails, and all other mail of the caller waits meanwhile.
	longWaitsRest = 30 * time.Second
	// mostFast bounds the keys that are remembered as fast.
	mostFast = 16384
)

// gate lets a number of callers in for each key, and a number for all keys that
// were not fast the last time; safe for concurrent use.
type gate struct {
	most int64
	// strangers are those inside for keys that are not known to be fast.
	strangers *semaphore.Weighted

	mu    sync.Mutex
	doors map[string]*door
	fast  map[string]struct{}
	// stuck: a stranger has waited in vain, or the last one to leave was slow. Nobody
	// waits for the next one.
	stuck bool
	// noLongWait is until when fast keys are waited for as briefly as others.
	noLongWait time.Time
}

// door is a key with somebody inside or waiting.
type door struct {
	inside *semaphore.Weighted
	// users are those inside or at the door; the last one takes it away.
	users int
	// slow: somebody has waited in vain.
	slow bool
}

// newGate makes a gate that lets most callers in for each key, and strangers for all
// keys together that are not known to be fast.
func newGate(most, strangers int) *gate {
	return &gate{most: int64(most), strangers: semaphore.NewWeighted(int64(strangers)), doors: map[string]*door{}, fast: map[string]struct{}{}}
}

// Enter lets the caller in, who is to call leave in the end. A full gate is waited
// at for a moment, since most keys are fast; it is false where that was in vain, and
// from then on without waiting until one has left.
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

// acquire takes a place. It waits for one unless that was in vain before.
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

// learn notes how fast a key was.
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
		for other := range g.fast { // Go's order is random
			delete(g.fast, other)
			break
		}
	}
	g.fast[key] = struct{}{}
}

func (g *gate) away(key string, slow bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := g.doors[key]
	d.slow = slow
	if d.users--; d.users == 0 {
		delete(g.doors, key)
	}
}
