package counters

import (
	"context"
	"slices"
	"sync"
)

// maxBatch limits the number of requests combined into one RPC.
const maxBatch = 1000

// batcher keeps one RPC to a node in flight, and combines the requests that arrive meanwhile into the next.
// call must return one response per request.
type batcher[Q, A any] struct {
	call func(context.Context, []Q) ([]A, error)

	mu      sync.Mutex // guards the rest
	busy    bool
	waiting []*waiter[Q, A]
}

// waiter holds the requests of one caller. turn is signaled when they have been answered, or when this caller
// must send the next batch.
type waiter[Q, A any] struct {
	requests  []Q
	wake      chan struct{}
	done      bool
	responses []A
	err       error
}

// request adds requests to a batch and waits for their responses. Canceling ctx does not abort the RPC,
// because other callers may share it.
func (b *batcher[Q, A]) request(ctx context.Context, requests []Q) ([]A, error) {
	own := &waiter[Q, A]{requests: requests, wake: make(chan struct{}, 1)}
	b.mu.Lock()
	b.waiting = append(b.waiting, own)
	wait := b.busy
	b.busy = true
	b.mu.Unlock()
	if wait {
		<-own.wake
		if own.done {
			return own.responses, own.err
		}
	}
	b.sendBatch(context.WithoutCancel(ctx))
	return own.responses, own.err
}

// sendBatch makes one RPC for the oldest waiters, including the caller, and then wakes the next. If it fails,
// all waiters get the error.
func (b *batcher[Q, A]) sendBatch(ctx context.Context) {
	b.mu.Lock()
	n := 0
	all := []Q(nil)
	for _, x := range b.waiting {
		if n > 0 && len(all)+len(x.requests) > maxBatch {
			break
		}
		all = append(all, x.requests...)
		n++
	}
	group := b.waiting[:n:n]
	b.waiting = b.waiting[n:]
	b.mu.Unlock()

	responses, err := b.call(ctx, all)
	if err != nil {
		b.mu.Lock()
		group = slices.Concat(group, b.waiting)
		b.waiting = nil
		b.mu.Unlock()
	}
	for _, x := range group {
		x.done = true
		x.err = err
		if err == nil {
			x.responses = responses[:len(x.requests)]
			responses = responses[len(x.requests):]
		}
		x.wake <- struct{}{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy = len(b.waiting) > 0
	if b.busy {
		b.waiting[0].wake <- struct{}{}
	}
}
