package login

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"quorumta/internal/pressure"
)

// errTooManyChecks means that too many password checks are waiting.
var errTooManyChecks = errors.New("too many password checks are pending")

// HashLimiter limits concurrent password hashing. Hashes are slow by design, and untrusted clients control how many
// are requested.
type HashLimiter struct {
	slots chan struct{}
	// memory counts the bytes that running hashes need, up to maxBytes.
	memory   *semaphore.Weighted
	maxBytes int64
	waiting  atomic.Int64
}

const (
	// maxWaitingPerCPU is the queue length per CPU, a few seconds of work.
	maxWaitingPerCPU = 64
	// memoryDivisor gives hashing a quarter of the memory limit.
	memoryDivisor = 4
)

// NewHashLimiter returns a HashLimiter that runs one hash per CPU at a time, as far as the memory limit allows.
func NewHashLimiter() *HashLimiter {
	return newHashLimiter(runtime.GOMAXPROCS(0), pressure.MemoryLimit()/memoryDivisor)
}

// newHashLimiter returns a HashLimiter with the given limits.
func newHashLimiter(slots int, maxBytes int64) *HashLimiter {
	return &HashLimiter{slots: make(chan struct{}, slots), memory: semaphore.NewWeighted(maxBytes), maxBytes: maxBytes}
}

// Do calls f once a slot and memoryBytes are free. A hash that needs more than the limit waits for all of it. Do
// returns an error without calling f if the queue is full or ctx ends first.
func (l *HashLimiter) Do(ctx context.Context, memoryBytes int64, f func()) error {
	defer l.waiting.Add(-1)
	if l.waiting.Add(1) > int64(cap(l.slots)*(1+maxWaitingPerCPU)) {
		return errTooManyChecks
	}
	// Memory comes first, so that hashes that wait for it do not delay those that need none.
	if weight := min(memoryBytes, l.maxBytes); weight > 0 {
		if err := l.memory.Acquire(ctx, weight); err != nil {
			return fmt.Errorf("%w: %w", errTooManyChecks, err)
		}
		defer l.memory.Release(weight)
	}
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
		f()
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errTooManyChecks, ctx.Err())
	}
}
