package pressure

import (
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryShortageHasHysteresis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		g, err := New(Options{Limit: 1000, Used: used.Load, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			used  int64
			short bool
		}{{0, false}, {899, false}, {900, true}, {870, true}, {849, false}, {870, false}, {2000, true}} {
			used.Store(step.used)
			time.Sleep(freshness) // virtual
			if g.Low() != step.short || g.Usage() != float64(step.used)/1000 {
				t.Errorf("at %d bytes Low(), Share() = %v, %v; want %v and the used fraction", step.used, g.Low(), g.Usage(), step.short)
			}
		}
	})
}

func TestReadingsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		g, err := New(Options{Limit: 1000, Used: func() int64 { reads++; return 1 }})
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
		g, err := New(Options{
			Limit: 1000, Used: used.Load, Log: slog.New(slog.DiscardHandler),
			Collect: func() { used.Store(100) },
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(freshness) // virtual
		start := time.Now()
		for g.Low() {
			time.Sleep(freshness)
		}
		if elapsed := time.Since(start); elapsed == 0 || elapsed > collectEvery+freshness {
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
