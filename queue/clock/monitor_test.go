package clock

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWatchDistrustsAClockThatTheOthersContradict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var off, observed atomic.Int64
		w := NewMonitor(Options{
			Now:          time.Now,
			OtherMembers: func() []string { return []string{"n2", "n3", "n4"} },
			QueryTime: func(_ context.Context, node string) (time.Time, error) {
				if node == "n4" {
					return time.Time{}, errors.New("down")
				}
				return time.Now().Add(time.Duration(off.Load())), nil
			},
			Observe: func(offset time.Duration) { observed.Store(int64(offset)) },
			Log:     slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			w.Run(ctx)
		}()
		for _, c := range []struct {
			off     time.Duration
			trusted bool
		}{{0, true}, {time.Hour, false}, {-time.Hour, false}, {time.Second, true}} {
			off.Store(int64(c.off))
			time.Sleep(compareInterval + time.Millisecond) // virtual time
			synctest.Wait()
			if w.IsTrusted() != c.trusted || time.Duration(observed.Load()) != c.off {
				t.Errorf("others ahead by %v: trusted %v, observed %v, want trusted %v and that offset",
					c.off, w.IsTrusted(), time.Duration(observed.Load()), c.trusted)
			}
		}
		cancel()
		<-ended
	})
}

// A clock is untrusted at startup until it has been compared, which happens as soon as a majority responds.
func TestAClockIsComparedBeforeItIsTrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var up atomic.Bool
		var off atomic.Int64
		w := NewMonitor(Options{
			Now:          time.Now,
			OtherMembers: func() []string { return []string{"n2", "n3"} },
			QueryTime: func(ctx context.Context, node string) (time.Time, error) {
				if !up.Load() {
					return time.Time{}, errors.New("down")
				}
				if node == "n3" { // never responds
					<-ctx.Done()
					return time.Time{}, ctx.Err()
				}
				return time.Now().Add(time.Duration(off.Load())), nil
			},
			Observe: func(time.Duration) {},
			Log:     slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			w.Run(ctx)
		}()
		time.Sleep(time.Minute) // virtual time: no node responds
		synctest.Wait()         // a round starts at this very instant
		if w.IsTrusted() {
			t.Error("trusted without a comparison")
		}
		up.Store(true)
		time.Sleep(retryInterval) // virtual time
		synctest.Wait()
		if !w.IsTrusted() {
			t.Error("Trusted() = false after a majority has responded")
		}
		cancel()
		<-ended
		alone := NewMonitor(Options{Now: time.Now, OtherMembers: func() []string { return nil }, Log: slog.New(slog.DiscardHandler)})
		if !alone.IsTrusted() {
			t.Error("Trusted() = false on a single node, want true")
		}
	})
}

// A clock that jumps during a comparison must not be trusted because of earlier responses. Its timestamps
// would move a shard days ahead permanently.
func TestJumpDuringComparisonIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jumped atomic.Int64
		w := NewMonitor(Options{
			Now:          func() time.Time { return time.Now().Add(time.Duration(jumped.Load())) },
			OtherMembers: func() []string { return []string{"n2", "n3"} },
			QueryTime: func(_ context.Context, node string) (time.Time, error) {
				now := time.Now()
				if node == "n3" { // slower than the other
					time.Sleep(100 * time.Millisecond)
					now = time.Now()
				}
				return now, nil
			},
			Observe: func(time.Duration) {},
			Log:     slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go w.Run(ctx)
		time.Sleep(time.Second)
		for moment := range 40 { // offsets within the comparison rounds
			jumped.Store(0)
			time.Sleep(3 * compareInterval)
			if !w.IsTrusted() {
				t.Fatal("not trusted though all agree")
			}
			time.Sleep(compareInterval + time.Duration(moment)*5*time.Millisecond - 50*time.Millisecond)
			jumped.Store(int64(6 * 24 * time.Hour))
			for range 400 {
				if w.IsTrusted() {
					t.Fatalf("Trusted() = true with the clock %d days ahead", 6)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
}

// A node that was partitioned while all clocks were corrected follows them as soon as it is back. It could
// otherwise become a leader and move its shard back to the wrong time.
func TestFailedComparisonAfterJumpIsRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var partitioned atomic.Bool
		var step atomic.Int64
		now := func() time.Time { return time.Now().Add(time.Duration(step.Load())) }
		w := NewMonitor(Options{
			Now:          now,
			OtherMembers: func() []string { return []string{"n2", "n3"} },
			QueryTime: func(context.Context, string) (time.Time, error) {
				if partitioned.Load() {
					return time.Time{}, errors.New("unreachable")
				}
				return now(), nil
			},
			Observe: func(time.Duration) {},
			Log:     slog.New(slog.DiscardHandler),
		})
		go w.Run(t.Context())
		synctest.Wait()
		partitioned.Store(true)
		step.Store(int64(time.Hour))
		w.checkForJump()
		synctest.Wait()
		partitioned.Store(false)
		time.Sleep(2 * retryInterval)
		if got := w.CorrectedTime(); !got.Equal(now()) {
			t.Errorf("Corrected() = %v, want %v", got, now())
		}
	})
}
