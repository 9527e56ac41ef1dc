package pressure

import (
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryShortageHasHysteresis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		g, err := NewMemoryMonitor(MemoryOptions{Limit: 1000, Used: used.Load, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			used  int64
			short bool
		}{{0, false}, {899, false}, {900, true}, {870, true}, {849, false}, {870, false}, {2000, true}} {
			used.Store(step.used)
			time.Sleep(maxReadingAge) // virtual
			if g.Low() != step.short || g.Usage() != float64(step.used)/1000 {
				t.Errorf("at %d bytes Low(), Share() = %v, %v; want %v and the used fraction", step.used, g.Low(), g.Usage(), step.short)
			}
		}
	})
}

func TestCollectorTargetFollowsLiveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var megabytes int64
		var targets []int64
		g, err := NewMemoryMonitor(MemoryOptions{Limit: 4000 << 20, Used: func() int64 { return megabytes << 20 }, SetTarget: func(bytes int64) int64 {
			targets = append(targets, bytes>>20)
			return 0
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, megabytes = range []int64{0, 40, 225, 512, 513, 3000, 40} {
			time.Sleep(maxReadingAge) // virtual
			if g.Low() {
				t.Errorf("memory is short at %d MiB, although only the limit may reject clients", megabytes)
			}
		}
		if want := []int64{450, 1024, 4000, 450}; !slices.Equal(targets, want) {
			t.Errorf("the targets were %v MiB, want %v", targets, want)
		}
	})
}

func TestReadingsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		g, err := NewMemoryMonitor(MemoryOptions{Limit: 1000, Used: func() int64 { reads++; return 1 }})
		if err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			g.Low()
			time.Sleep(time.Millisecond) // virtual
		}
		if reads > 11 {
			t.Errorf("%d readings in a second, want at most 11", reads)
		}
	})
}

// TestShortageForcesCollection checks that released memory is noticed even if nothing allocates.
func TestShortageForcesCollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		used.Store(950)
		g, err := NewMemoryMonitor(MemoryOptions{
			Limit: 1000, Used: used.Load, Log: slog.New(slog.DiscardHandler),
			Collect: func() { used.Store(100) },
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(maxReadingAge) // virtual
		start := time.Now()
		for g.Low() {
			time.Sleep(maxReadingAge)
		}
		if elapsed := time.Since(start); elapsed == 0 || elapsed > forcedGCInterval+maxReadingAge {
			t.Errorf("the shortage lasted %v, want about collectEvery", elapsed)
		}
	})
}

// TestGarbageDoesNotCount checks that liveMemory counts only reachable memory.
func TestGarbageDoesNotCount(t *testing.T) {
	const much = 64 << 20
	runtime.GC()
	before := liveMemory()
	held := make([]byte, much)
	runtime.GC()
	if got := liveMemory() - before; got < much*9/10 || got > much*2 {
		t.Errorf("allocating %d bytes raised liveMemory() by %d, want about the same", much, got)
	}
	runtime.KeepAlive(held)
	held = nil
	runtime.GC()
	if got := liveMemory() - before; got > much/2 {
		t.Errorf("liveMemory() includes %d bytes of garbage, want about 0", got)
	}
}
