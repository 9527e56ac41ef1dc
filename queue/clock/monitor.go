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

// Options configures a Watch. Every field is required.
type Options struct {
	Now func() time.Time
	// Others returns the other members, and Ask fetches one member's wall-clock time.
	Others func() []string
	Ask    func(ctx context.Context, node string) (time.Time, error)
	// Observe receives the median offset after each comparison.
	Observe func(offset time.Duration)
	Log     *slog.Logger
}

// Watch compares a node's wall clock with the other members'.
type Watch struct {
	Guard   Guard
	o       Options
	started time.Time     // the monotonic clock counts from here
	jumped  chan struct{} // tells Run to compare at once
	reading sync.Mutex    // keeps the readings passed to Guard in order
}

// NewWatch returns a Watch that detects clock jumps from now on.
func NewWatch(o Options) *Watch {
	w := &Watch{o: o, started: time.Now(), jumped: make(chan struct{}, 1)}
	w.checkForJump()
	return w
}

// Now returns Corrected as events store it: in UTC, to the millisecond.
func (w *Watch) Now() time.Time { return w.Corrected().UTC().Truncate(time.Millisecond) }

// Read returns Now and the confidence in it.
func (w *Watch) Read() (time.Time, Confidence) {
	confidence := w.Guard.Confidence() // first: a later comparison only improves the time
	if confidence == Unchecked && len(w.o.Others()) == 0 {
		confidence = Confirmed
	}
	return w.Now(), confidence
}

// Corrected returns the wall-clock time, adjusted for the clock's jumps and for the time on which a
// majority of the members agree.
func (w *Watch) Corrected() time.Time {
	w.reading.Lock()
	wall := w.o.Now()
	steady := w.monotonic()
	jump := w.Guard.Tick(wall, steady)
	offset := w.Guard.Offset(steady)
	w.reading.Unlock()
	if jump != 0 {
		w.o.Log.Error("the wall clock has jumped; check time synchronization", "by", jump)
		select {
		case w.jumped <- struct{}{}:
		default:
		}
	}
	return wall.Add(offset)
}

// Trusted reports whether the clock may be used to expire mail. It detects jumps immediately. In a cluster, a
// clock is untrusted until its first comparison, because a machine may boot with the wrong time. A shard's
// leader can reach a majority, so it can always compare.
func (w *Watch) Trusted() bool {
	w.checkForJump()
	return w.Guard.Trusted(w.monotonic()) && (w.Guard.Compared() || len(w.o.Others()) == 0)
}

// checkForJump reads the clocks, so that a jump is detected.
func (w *Watch) checkForJump() { w.Corrected() }

// monotonic returns the monotonic time since the Watch was created.
func (w *Watch) monotonic() time.Duration { return time.Since(w.started) }

// Run periodically compares the clock with those of the other members until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	for trusted := true; ctx.Err() == nil; w.waitForNextRound(ctx) {
		w.checkForJump()
		w.Guard.BeginCompare()
		skew, members := w.queryOffsets(ctx)
		w.checkForJump()
		if ctx.Err() != nil {
			return
		}
		offset := w.Guard.Compare(skew, members)
		w.o.Observe(offset)
		if !w.Guard.Compared() {
			continue
		}
		now := w.Trusted()
		switch {
		case now && !trusted:
			w.o.Log.Info("the clock is trusted again", "offset", offset)
		case !now && trusted:
			w.o.Log.Error("this node's clock cannot be trusted, so it does not expire mail or delete history; check time synchronization", "offset", offset)
		}
		trusted = now
	}
}

// waitForNextRound blocks until the next comparison is due, the clock jumps or ctx ends.
func (w *Watch) waitForNextRound(ctx context.Context) {
	interval := compareInterval
	if w.Guard.needsComparison() {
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
func (w *Watch) queryOffsets(ctx context.Context) (skew []time.Duration, members int) {
	others := w.o.Others()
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
			skew = append(skew, offset)
			if !w.Guard.Compared() {
				w.Guard.Compare(skew, members)
			}
		})
	}
	queries.Wait()
	return skew, members
}

// queryOffset returns how far a node's clock is ahead, allowing for half the round trip.
func (w *Watch) queryOffset(ctx context.Context, node string) (skew time.Duration, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sentAt := time.Now()
	remote, err := w.o.Ask(ctx, node)
	if err != nil {
		return 0, false
	}
	local := w.o.Now().Round(0).Add(-time.Since(sentAt) / 2)
	return remote.Sub(local), true
}
