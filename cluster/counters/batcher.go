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
	questions []Q
	turn      chan struct{}
	answered  bool
	answers   []A
	err       error
}

// request adds requests to a batch and waits for their responses. Canceling ctx does not abort the RPC,
// because other callers may share it.
func (l *batcher[Q, A]) request(ctx context.Context, questions []Q) ([]A, error) {
	own := &waiter[Q, A]{questions: questions, turn: make(chan struct{}, 1)}
	l.mu.Lock()
	l.waiting = append(l.waiting, own)
	wait := l.busy
	l.busy = true
	l.mu.Unlock()
	if wait {
		<-own.turn
		if own.answered {
			return own.answers, own.err
		}
	}
	l.sendBatch(context.WithoutCancel(ctx))
	return own.answers, own.err
}

// sendBatch makes one RPC for the oldest waiters, including the caller, and then wakes the next. If it fails,
// all waiters get the error.
func (l *batcher[Q, A]) sendBatch(ctx context.Context) {
	l.mu.Lock()
	n, all := 0, []Q(nil)
	for _, x := range l.waiting {
		if n > 0 && len(all)+len(x.questions) > maxBatch {
			break
		}
		all = append(all, x.questions...)
		n++
	}
	group := l.waiting[:n:n]
	l.waiting = l.waiting[n:]
	l.mu.Unlock()

	answers, err := l.call(ctx, all)
	if err != nil {
		l.mu.Lock()
		group = slices.Concat(group, l.waiting)
		l.waiting = nil
		l.mu.Unlock()
	}
	for _, x := range group {
		x.answered, x.err = true, err
		if err == nil {
			x.answers, answers = answers[:len(x.questions)], answers[len(x.questions):]
		}
		x.turn <- struct{}{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy = len(l.waiting) > 0; l.busy {
		l.waiting[0].turn <- struct{}{}
	}
}
