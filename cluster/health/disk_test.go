package health

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
)

// A write that has waited for free space, or during a cluster-wide stall, needs a moment to complete
// afterward. The stall limit counts only from then.
func TestExcusedTimeDoesNotCount(t *testing.T) {
	for isLeader, timeout := range map[bool]time.Duration{true: leaderStallLimit, false: followerStallLimit} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var failed atomic.Bool
			w, err := NewDiskMonitor(DiskOptions{
				PendingWrites:     func() []PendingWrite { return []PendingWrite{{Age: time.Since(start), IsLeader: isLeader}} },
				SlowThreshold:     time.Second,
				IsStallTolerated:  func() bool { return time.Since(start) <= time.Minute },
				Fail:              func(error) { failed.Store(true) },
				FreeBytes:         func() uint64 { return 0 },
				PeerSyncLatencies: func() []time.Duration { return nil },
				Log:               slog.New(slog.DiscardHandler),
				Meter:             noop.Meter{},
			})
			if err != nil {
				t.Fatal(err)
			}
			go w.Run(t.Context())
			if time.Sleep(time.Minute + timeout - time.Second); failed.Load() {
				t.Errorf("leads=%t: Fail was called before the stall limit", isLeader)
			}
			if time.Sleep(2 * time.Second); !failed.Load() {
				t.Errorf("leads=%t: Fail was not called after the stall limit", isLeader)
			}
		})
	}
}

// A write that was pending while the process was paused has not stalled. If the disk does hang, pauses delay the
// failure only by their own length.
func TestPauseIsNotAStall(t *testing.T) {
	for _, pause := range []time.Duration{11 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			start, failed := time.Now(), false
			w, err := NewDiskMonitor(DiskOptions{
				PendingWrites:     func() []PendingWrite { return []PendingWrite{{Age: time.Since(start), IsLeader: true}} },
				SlowThreshold:     time.Second,
				IsStallTolerated:  func() bool { return false },
				Fail:              func(error) { failed = true },
				FreeBytes:         func() uint64 { return 0 },
				PeerSyncLatencies: func() []time.Duration { return nil },
				Log:               slog.New(slog.DiscardHandler),
				Meter:             noop.Meter{},
			})
			if err != nil {
				t.Fatal(err)
			}
			run := func(d time.Duration) {
				for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(diskCheckInterval) {
					w.check(t.Context())
				}
			}
			run(diskCheckInterval)
			time.Sleep(pause)
			if run(diskCheckInterval); failed || w.IsSlow() {
				t.Errorf("after a pause of %v: failed = %t, slow = %t, want neither", pause, failed, w.IsSlow())
			}
			run(leaderStallLimit / 2)
			time.Sleep(pause)
			if run(diskCheckInterval); failed || !w.IsSlow() {
				t.Errorf("after a stall and another pause of %v: failed = %t, slow = %t, want only slow", pause, failed, w.IsSlow())
			}
			if run(leaderStallLimit / 2); !failed {
				t.Errorf("pauses of %v: Fail was not called after the stall limit", pause)
			}
		})
	}
}
