package delivery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/state"
)

// index is a due index in memory.
type index struct {
	mu      sync.Mutex
	rows    []state.DueRow
	changed chan struct{}
	arrived chan struct{}
	news    []state.DueRow
	reads   atomic.Int64
	// skew is how far the shard's clock is ahead of ours.
	skew atomic.Int64
	seen map[mail.MessageID]time.Time
	// While full is set, every message taken counts in dropped. cost is the duration of one OnDue.
	full    atomic.Bool
	dropped atomic.Uint64
	cost    atomic.Int64
}

func (x *index) Due(after state.DueRow, until time.Time, limit int) []state.DueRow {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reads.Add(1)
	var list []state.DueRow
	for _, r := range x.rows {
		if compare(r, after) > 0 && !r.Due.After(until) && len(list) < limit {
			list = append(list, r)
		}
	}
	return list
}

func (x *index) Changed() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.changed
}

// Sweeps and Dropped implement Window.
func (x *index) Sweeps() (uint64, <-chan struct{}) { return 0, nil }
func (x *index) Dropped() uint64                   { return x.dropped.Load() }

func (x *index) ArrivalSignal() <-chan struct{} { return x.arrived }

func (x *index) TakeArrivals([]state.DueRow) []state.DueRow {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer func() { x.news = nil }()
	return x.news
}

// accept adds a row and announces it as an arrival.
func (x *index) accept(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	row := state.DueRow{Due: time.Now(), ID: mail.MessageID(id)}
	x.rows, x.news = append(x.rows, row), append(x.news, row)
	slices.SortFunc(x.rows, compare)
	select {
	case x.arrived <- struct{}{}:
	default:
	}
}

// put adds a row and signals Changed, as a committed entry does.
func (x *index) put(id string, due time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.rows = append(x.rows, state.DueRow{Due: due, ID: mail.MessageID(id)})
	slices.SortFunc(x.rows, compare)
	close(x.changed)
	x.changed = make(chan struct{})
}

// drop removes a row.
func (x *index) drop(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.rows = slices.DeleteFunc(x.rows, func(r state.DueRow) bool { return string(r.ID) == id })
}

func compare(a, b state.DueRow) int {
	if c := a.Due.Compare(b.Due); c != 0 {
		return c
	}
	return slices.Compare([]byte(a.ID), []byte(b.ID))
}

// when returns how long after since the message was first taken, and whether it was.
func (x *index) when(id string, since time.Time) (time.Duration, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at, ok := x.seen[mail.MessageID(id)]
	return at.Sub(since), ok
}

// scanned runs f while a scanner reads x.
func scanned(t *testing.T, f func(x *index)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x := &index{changed: make(chan struct{}), arrived: make(chan struct{}, 1), seen: map[mail.MessageID]time.Time{}}
		ctx, cancel := context.WithCancel(t.Context())
		var run sync.WaitGroup
		defer run.Wait()
		defer cancel()
		run.Go(func() {
			scanDueIndex(ctx, scanOptions{
				Index: x, ActiveQueue: x, IsCongested: func() bool { return false },
				OnDue: func(_ context.Context, id mail.MessageID) {
					time.Sleep(time.Duration(x.cost.Load()))
					if x.full.Load() {
						x.dropped.Add(1)
					}
					x.mu.Lock()
					defer x.mu.Unlock()
					if _, ok := x.seen[id]; !ok {
						x.seen[id] = time.Now()
					}
				},
				ShardNow: func() time.Time { return time.Now().Add(time.Duration(x.skew.Load())) },
				LocalNow: time.Now,
			})
		})
		time.Sleep(time.Minute) // virtual: the first sweeps are over
		f(x)
	})
}

func TestNewRowsAreFoundImmediately(t *testing.T) {
	scanned(t, func(x *index) {
		start := time.Now()
		x.put("now", start)
		x.put("later", start.Add(10*time.Second))
		time.Sleep(20 * time.Second)
		if elapsed, ok := x.when("now", start); !ok || elapsed > 30*time.Millisecond {
			t.Errorf("due row: found = %v after %v, want within 30 ms", ok, elapsed)
		}
		if elapsed, ok := x.when("later", start); !ok || elapsed < 10*time.Second || elapsed > 10*time.Second+30*time.Millisecond {
			t.Errorf("future row: found = %v after %v, want within 30 ms of 10 s", ok, elapsed)
		}
	})
}

func TestArrivalsNeedNoIndexRead(t *testing.T) {
	scanned(t, func(x *index) {
		before := x.reads.Load()
		for i := range 1000 {
			start := time.Now()
			id := fmt.Sprint("new", i)
			x.accept(id)
			time.Sleep(time.Millisecond)
			if elapsed, ok := x.when(id, start); !ok || elapsed > 0 {
				t.Fatalf("%s: found = %v after %v, want immediately", id, ok, elapsed)
			}
		}
		if n := x.reads.Load() - before; n > 50 { // a row may be read before its arrival is signaled
			t.Errorf("got %d index reads for 1,000 arrivals in a second, want at most 50", n)
		}
		start := time.Now()
		x.put("other", start)
		time.Sleep(time.Second)
		if elapsed, ok := x.when("other", start); !ok || elapsed > 30*time.Millisecond {
			t.Errorf("other row: found = %v after %v, want within 30 ms", ok, elapsed)
		}
	})
}

// A row with an old due time must not wait for the regular sweep.
func TestReleasedMessageIsFoundSoon(t *testing.T) {
	scanned(t, func(x *index) {
		for i := range 3 {
			start := time.Now()
			id := fmt.Sprint("released", i)
			x.put(id, start.Add(-time.Hour))
			time.Sleep(time.Second)
			if elapsed, ok := x.when(id, start); !ok || elapsed > minSweepPause {
				t.Errorf("%s: found = %v after %v, want within sweepSoon", id, ok, elapsed)
			}
		}
	})
}

func TestIrrelevantChangesCauseFewReads(t *testing.T) {
	scanned(t, func(x *index) {
		before := x.reads.Load()
		for range 1000 {
			x.put("far", time.Now().Add(24*time.Hour))
			time.Sleep(10 * time.Millisecond)
		}
		if n := x.reads.Load() - before; n > 2100 { // one read for the tail and one for the next due time
			t.Errorf("got %d index reads for 1,000 changes in ten seconds, want at most 2,100", n)
		}
	})
}

// A former leader with a fast clock may have written them.
func TestDueTimesFollowShardClock(t *testing.T) {
	scanned(t, func(x *index) {
		x.skew.Store(int64(50 * time.Second))
		start := time.Now()
		x.put("ahead", start.Add(50*time.Second))
		time.Sleep(time.Second)
		if elapsed, ok := x.when("ahead", start); !ok || elapsed > 100*time.Millisecond {
			t.Errorf("found = %v after %v, want within 100 ms", ok, elapsed)
		}
	})
}

func TestReleasedMessageIsFoundSoonAfterArrival(t *testing.T) {
	scanned(t, func(x *index) {
		x.put("first", time.Now().Add(-time.Hour)) // triggers a sweep
		time.Sleep(time.Second)                    // of virtual time, as below
		x.accept("m")
		time.Sleep(time.Millisecond)
		x.drop("m") // it is being delivered
		time.Sleep(2 * tailOverlap)
		start := time.Now()
		x.put("released", start.Add(-time.Hour))
		time.Sleep(10 * time.Second)
		if elapsed, ok := x.when("released", start); !ok || elapsed > time.Second {
			t.Errorf("found = %v after %v, want within 1 s", ok, elapsed)
		}
	})
}

func TestRowDueDuringPauseIsFoundWithoutSweep(t *testing.T) {
	scanned(t, func(x *index) {
		x.put("first", time.Now().Add(-time.Hour))
		time.Sleep(time.Second)
		start := time.Now()
		x.put("one", start.Add(time.Second))
		x.put("other", start.Add(time.Second+minTailPause/2))
		time.Sleep(10 * time.Second)
		for _, id := range []string{"one", "other"} {
			if elapsed, ok := x.when(id, start); !ok || elapsed > time.Second+2*maxTailPause {
				t.Errorf("%s: found = %v after %v, want shortly after 1 s", id, ok, elapsed)
			}
		}
	})
}

// New mail must not wait for it.
func TestSweepIsThrottledWhileActiveQueueIsFull(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	scanned(t, func(x *index) {
		x.cost.Store(int64(10 * time.Microsecond))
		x.full.Store(true)
		for i := range 40 * pageRows {
			x.put(fmt.Sprintf("dead%05d", i), time.Now().Add(-time.Hour))
		}
		time.Sleep(10 * time.Second) // virtual: the first sweep that finds them is over
		start := time.Now()
		x.accept("m")
		var peak uint64
		for range 60 {
			before := x.dropped.Load()
			time.Sleep(time.Second)
			peak = max(peak, x.dropped.Load()-before)
		}
		if elapsed, ok := x.when("m", start); !ok || elapsed > 10*time.Millisecond {
			t.Errorf("new mail: taken = %v after %v, want within 10 ms", ok, elapsed)
		}
		switch share := float64(peak) / 100_000; {
		case share > 0.1:
			t.Errorf("a sweep used %.0f%% of a second, want at most 10%%", 100*share)
		case share == 0:
			t.Error("no sweep ran")
		}
	})
}

func TestArrivalsOvertakeBacklog(t *testing.T) {
	scanned(t, func(x *index) {
		const each = time.Millisecond // duration of one OnDue
		for name, due := range map[string]time.Duration{"newest": 0, "swept": -time.Hour} {
			synctest.Wait() // a sweep at this instant would take the backlog at no cost
			x.cost.Store(0)
			start := time.Now()
			x.mu.Lock()
			for i := range 5000 {
				x.rows = append(x.rows, state.DueRow{Due: start.Add(due), ID: mail.MessageID(fmt.Sprint(name, i))})
			}
			x.mu.Unlock()
			x.cost.Store(int64(each))
			x.put(name, start.Add(due))
			time.Sleep(2 * time.Second)
			for i := range 100 {
				start, id := time.Now(), fmt.Sprint(name, " new ", i)
				x.accept(id)
				time.Sleep(10 * each)
				if elapsed, ok := x.when(id, start); !ok || elapsed > 3*each {
					t.Fatalf("%s: taken = %v after %v, want within 3 ms", id, ok, elapsed)
				}
			}
			if _, over := x.when(name+"999", start); over { // the last in sort order
				t.Errorf("%s: the backlog finished before the new mail, so the test proves nothing", name)
			}
			time.Sleep(time.Minute)
		}
	})
}

// After a slow sweep, a few leftover messages must not wait twenty times its duration, and many must not wait
// beyond maxSweepPause.
func TestMessagesSkippedByLongSweepAreFoundSoon(t *testing.T) {
	for left, timeout := range map[int]time.Duration{3: 2 * sweepPause, 2 * pageRows: maxSweepPause + sweepPause} {
		scanned(t, func(x *index) {
			const backlog = 3 * pageRows
			x.cost.Store(int64(100 * time.Millisecond))
			x.mu.Lock()
			for i := range backlog {
				x.rows = append(x.rows, state.DueRow{Due: time.Now().Add(-time.Hour), ID: mail.MessageID(fmt.Sprintf("m%04d", i))})
			}
			x.mu.Unlock()
			time.Sleep(backlog*100*time.Millisecond + 2*sweepPause)
			x.mu.Lock()
			if len(x.seen) != backlog {
				t.Errorf("%d of %d were taken", len(x.seen), backlog)
			}
			x.rows = x.rows[:left]
			clear(x.seen)
			x.mu.Unlock()
			gone := time.Now()
			time.Sleep(timeout)
			if _, ok := x.when("m0000", gone); !ok {
				t.Errorf("%d messages are left, and wait for more than %v", left, timeout)
			}
		})
	}
}

// A new leader finds the mail that arrived just before the failover without reading the backlog first.
func TestRecentMailIsFoundBeforeBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{changed: make(chan struct{})}
		for i := range 2 * pageRows {
			x.rows = append(x.rows, state.DueRow{Due: time.Now().Add(-time.Hour), ID: mail.MessageID(fmt.Sprint("old", i))})
		}
		x.put("recent", time.Now().Add(-5*time.Second))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var taken []mail.MessageID
		scanDueIndex(ctx, scanOptions{Index: x, ActiveQueue: x, ShardNow: time.Now, LocalNow: time.Now, OnDue: func(_ context.Context, id mail.MessageID) {
			taken = append(taken, id)
			cancel()
		}})
		if taken[0] != "recent" {
			t.Errorf("the first message taken is %s, want the recent one", taken[0])
		}
	})
}

func TestFirstSweepYieldsOnlyOnACongestedNode(t *testing.T) {
	const pages, each = 10, time.Millisecond
	for _, congested := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			x := &index{changed: make(chan struct{})}
			start := time.Now()
			for i := range pages * pageRows {
				x.rows = append(x.rows, state.DueRow{Due: start.Add(-time.Hour), ID: mail.MessageID(fmt.Sprintf("dead%05d", i))})
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var elapsed time.Duration
			scanDueIndex(ctx, scanOptions{
				Index: x, ActiveQueue: x, ShardNow: time.Now, LocalNow: time.Now, IsCongested: func() bool { return congested },
				OnDue: func(context.Context, mail.MessageID) {
					time.Sleep(each)
					if x.dropped.Add(1) == pages*pageRows {
						elapsed = time.Since(start)
						cancel()
					}
				},
			})
			const work = pages * pageRows * each
			if yielded := elapsed > 2*work; yielded != congested || elapsed > (firstPagePauseFactor+1)*work {
				t.Errorf("with congested = %t, a sweep that costs %v took %v", congested, work, elapsed)
			}
		})
	}
}
