package login

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
)

// errBusy means that too many password checks are waiting.
var errBusy = errors.New("too many password checks are pending")

// HashLimiter limits concurrent password hashing. Hashes are slow by design, and untrusted clients control how many
// are requested.
type HashLimiter struct {
	slots   chan struct{}
	waiting atomic.Int64
}

// maxWaitingPerCPU is the queue length per CPU, a few seconds of work.
const maxWaitingPerCPU = 64

// NewHashLimiter returns a Work that runs one hash per CPU at a time.
func NewHashLimiter() *HashLimiter {
	return &HashLimiter{slots: make(chan struct{}, runtime.GOMAXPROCS(0))}
}

// Do calls f once a slot is free. It returns an error without calling f if the queue is full or ctx ends
// first.
func (l *HashLimiter) Do(ctx context.Context, f func()) error {
	defer l.waiting.Add(-1)
	if l.waiting.Add(1) > int64(cap(l.slots)*(1+maxWaitingPerCPU)) {
		return errBusy
	}
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
		f()
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errBusy, ctx.Err())
	}
}
