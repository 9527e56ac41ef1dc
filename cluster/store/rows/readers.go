package rows

import (
	"context"
	"sync/atomic"
	"time"
)

// Readers tell when nobody reads any more what could be read at a moment. Time is cut into
// epochs: one cannot end before those who began to read in the one before have ended.
type Readers struct {
	epoch   atomic.Uint64
	reading [2]atomic.Int64 // in even epochs, and in odd ones
}

// Enter begins to read. Leave is given what it returns.
func (r *Readers) Enter() (epoch uint64) {
	for {
		epoch = r.epoch.Load()
		r.reading[epoch%2].Add(1)
		if r.epoch.Load() == epoch {
			return epoch
		}
		r.reading[epoch%2].Add(-1) // it may have been over before we were counted
	}
}

// Leave ends to read.
func (r *Readers) Leave(epoch uint64) { r.reading[epoch%2].Add(-1) }

// Epoch is the newest epoch; it begins the next one if nobody reads from the one before. When
// it is two later than at some moment, all who were reading then have ended. One
// goroutine at a time calls it.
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
	target, deadline := r.epoch.Load()+2, time.Now().Add(timeout)
	for pause := 100 * time.Microsecond; ; pause = min(2*pause, 50*time.Millisecond) {
		if r.Epoch(); r.Epoch() >= target {
			return true
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
}
