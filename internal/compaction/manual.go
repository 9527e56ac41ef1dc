package compaction

import (
	"context"

	"github.com/cockroachdb/pebble/v2"
)

// Compact compacts a range of keys of the scheduler's database, db. Unlike db.Compact, it may be canceled at any time.
//
// Pebble v2.1.7 retains a compaction that it has picked but that the scheduler has refused, and panics if that is granted
// after its cancellation. Pebble therefore learns of a cancellation only when no compaction is waiting, and none is
// refused until the call has returned.
func (s *Scheduler) Compact(ctx context.Context, db *pebble.DB, keys pebble.KeyRange) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	delayed, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	canceled := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(canceled)
		s.addCanceling(1)
		s.grant()
		cancel()
	})
	defer func() {
		if !stop() {
			<-canceled
			s.addCanceling(-1)
		}
	}()
	return db.Compact(delayed, keys.Start, keys.End, false)
}

// addCanceling changes the number of calls that are being canceled.
func (s *Scheduler) addCanceling(delta int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.canceling += delta
}
