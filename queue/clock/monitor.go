package clock

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// compareInterval is how often clocks are compared. retryInterval applies until the time is confirmed, and
	// after a jump.
	compareInterval = 10 * time.Second
	retryInterval   = 250 * time.Millisecond
)

// Options configures a Monitor. Every field is required.
type Options struct {
	Now func() time.Time
	// OtherMembers returns the other members, and QueryTime fetches one member's wall-clock time.
	OtherMembers func() []string
	QueryTime    func(ctx context.Context, node string) (time.Time, error)
	// Observe receives the median offset after each comparison.
	Observe func(offset time.Duration)
	Log     *slog.Logger
}

// Monitor compares a node's wall clock with the other members'.
type Monitor struct {
	Estimator Estimator
	o         Options
	startedAt time.Time     // the monotonic clock counts from here
	jumped    chan struct{} // tells Run to compare at once
	readMu    sync.Mutex    // keeps the readings passed to Estimator in order
}

// NewMonitor returns a Monitor that detects clock jumps from now on.
func NewMonitor(o Options) *Monitor {
	w := &Monitor{o: o, startedAt: time.Now(), jumped: make(chan struct{}, 1)}
	w.checkForJump()
	return w
}

// Now returns CorrectedTime as events store it: in UTC, to the millisecond.
func (w *Monitor) Now() time.Time { return w.CorrectedTime().UTC().Truncate(time.Millisecond) }

// NowWithConfidence returns Now and the confidence in it.
func (w *Monitor) NowWithConfidence() (time.Time, Confidence) {
	confidence := w.Estimator.Confidence() // first: a later comparison only improves the time
	if confidence == Unchecked && len(w.o.OtherMembers()) == 0 {
		confidence = Confirmed
	}
	return w.Now(), confidence
}

// CorrectedTime returns the wall-clock time, adjusted for the clock's jumps and for the time on which a
// majority of the members agree.
func (w *Monitor) CorrectedTime() time.Time {
	w.readMu.Lock()
	wall := w.o.Now()
	monotonic := w.monotonic()
	jump := w.Estimator.Tick(wall, monotonic)
	offset := w.Estimator.Offset(monotonic)
	w.readMu.Unlock()
	if jump != 0 {
		w.o.Log.Error("the wall clock has jumped; check time synchronization", "by", jump)
		select {
		case w.jumped <- struct{}{}:
		default:
		}
	}
	return wall.Add(offset)
}

// IsTrusted reports whether the clock may be used to expire mail. It detects jumps immediately. In a cluster, a
// clock is untrusted until its first comparison, because a machine may boot with the wrong time. A shard's
// leader can reach a majority, so it can always compare.
func (w *Monitor) IsTrusted() bool {
	w.checkForJump()
	return w.Estimator.IsTrusted(w.monotonic()) && (w.Estimator.HasCompared() || len(w.o.OtherMembers()) == 0)
}

// checkForJump reads the clocks, so that a jump is detected.
func (w *Monitor) checkForJump() { w.CorrectedTime() }

// monotonic returns the monotonic time since the Monitor was created.
func (w *Monitor) monotonic() time.Duration { return time.Since(w.startedAt) }

// Run periodically compares the clock with those of the other members until ctx ends. It logs when the clock loses or
// regains trust.
func (w *Monitor) Run(ctx context.Context) {
	for wasTrusted := true; ctx.Err() == nil; w.waitForNextRound(ctx) {
		w.checkForJump()
		w.Estimator.BeginCompare()
		offsets, members := w.queryOffsets(ctx)
		w.checkForJump()
		if ctx.Err() != nil {
			return
		}
		offset := w.Estimator.Compare(offsets, members)
		w.o.Observe(offset)
		if !w.Estimator.HasCompared() {
			continue
		}
		isTrusted := w.IsTrusted()
		switch {
		case isTrusted && !wasTrusted:
			w.o.Log.Info("the clock is trusted again", "offset", offset)
		case !isTrusted && wasTrusted:
			w.o.Log.Error("this node's clock cannot be trusted, so it does not expire mail or delete history; check time synchronization", "offset", offset)
		}
		wasTrusted = isTrusted
	}
}

// waitForNextRound blocks until the next comparison is due, the clock jumps or ctx ends.
func (w *Monitor) waitForNextRound(ctx context.Context) {
	interval := compareInterval
	if w.Estimator.needsComparison() {
		interval = retryInterval
	}
	timer := time.NewTimer(interval)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.jumped:
	case <-ctx.Done():
	}
}

// queryOffsets returns how far each responding member's clock is ahead, and the number of members including
// this node. The first comparison is made as soon as a majority has responded.
func (w *Monitor) queryOffsets(ctx context.Context) (offsets []time.Duration, members int) {
	others := w.o.OtherMembers()
	members = len(others) + 1
	var mu sync.Mutex
	var queries sync.WaitGroup
	for _, node := range others {
		queries.Go(func() {
			offset, ok := w.queryOffset(ctx, node)
			if !ok {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			offsets = append(offsets, offset)
			if !w.Estimator.HasCompared() {
				w.Estimator.Compare(offsets, members)
			}
		})
	}
	queries.Wait()
	return offsets, members
}

// queryOffset returns how far a node's clock is ahead, allowing for half the round trip.
func (w *Monitor) queryOffset(ctx context.Context, node string) (skew time.Duration, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sentAt := time.Now()
	remote, err := w.o.QueryTime(ctx, node)
	if err != nil {
		return 0, false
	}
	local := w.o.Now().Round(0).Add(-time.Since(sentAt) / 2)
	return remote.Sub(local), true
}
