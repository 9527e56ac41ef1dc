package login

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
)

// errBusy says that more logins wait than can be served.
var errBusy = errors.New("too many password checks are pending")

// Work bounds how much is hashed at once: a hash is made to take long, and strangers
// choose how many they want.
type Work struct {
	places  chan struct{}
	waiting atomic.Int64
}

// mostWaiting is how many wait for each processor: what it can do in some seconds.
const mostWaiting = 64

// NewWork makes room for as many as there are processors.
func NewWork() *Work { return &Work{places: make(chan struct{}, runtime.GOMAXPROCS(0))} }

// Do calls f once there is room. An error means that it was not called: too many wait, or
// ctx has ended first.
func (w *Work) Do(ctx context.Context, f func()) error {
	defer w.waiting.Add(-1)
	if w.waiting.Add(1) > int64(cap(w.places)*(1+mostWaiting)) {
		return errBusy
	}
	select {
	case w.places <- struct{}{}:
		defer func() { <-w.places }()
		f()
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errBusy, ctx.Err())
	}
}
