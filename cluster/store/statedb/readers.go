package statedb

import (
	"context"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
)

// Readers uses epochs to determine when all reads that were in progress at some moment have ended. An epoch
// cannot end until the readers of the previous one have left.
type Readers struct {
	epoch   atomic.Uint64
	reading [2]atomic.Int64 // readers in even and odd epochs
}

// Enter registers a reader and returns the epoch to pass to Leave.
func (r *Readers) Enter() (epoch uint64) {
	for {
		epoch = r.epoch.Load()
		r.reading[epoch%2].Add(1)
		if r.epoch.Load() == epoch {
			return epoch
		}
		r.reading[epoch%2].Add(-1) // the epoch may have ended before we were counted
	}
}

// Leave deregisters a reader.
func (r *Readers) Leave(epoch uint64) { r.reading[epoch%2].Add(-1) }

// Epoch advances the epoch if the previous one has no readers, and returns the current one. Once it has
// advanced by two since some moment, all reads of that moment have ended. Only one goroutine at a time may
// call it.
func (r *Readers) Epoch() uint64 {
	epoch := r.epoch.Load()
	if r.reading[(epoch+1)%2].Load() == 0 {
		epoch++
		r.epoch.Store(epoch)
	}
	return epoch
}

// Wait reports whether all reads that were in progress at the call have ended within the
// timeout. Like Epoch, it is called by one goroutine at a time.
func (r *Readers) Wait(ctx context.Context, timeout time.Duration) bool {
	// Once the epoch has advanced by two, all current reads have ended. Each call of Epoch advances it by at most one.
	target := r.epoch.Load() + 2
	deadline := time.Now().Add(timeout)
	backoff := timeutil.Backoff{Min: 100 * time.Microsecond, Max: 50 * time.Millisecond}
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		r.Epoch()
		if r.Epoch() >= target {
			return true
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
}
