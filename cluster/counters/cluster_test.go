package counters

import (
	"fmt"
	"testing"
	"time"
)

// A limit of 1,000 per hour is exceeded by at most 2% when three nodes share the load and any one of them dies
// halfway.
func TestALimitHoldsWhenANodeDies(t *testing.T) {
	for _, dies := range []string{"n1", "n2", "n3"} {
		inCluster(t, 3, func(t *testing.T, w *testCluster) {
			time.AfterFunc(1200*time.Millisecond, func() { w.kill(dies) })
			accepted := w.load(Key{"accounts", "bob"}, 12, 200, 30*time.Millisecond, time.Hour, 1000)
			if accepted < 950 || accepted > 1020 {
				t.Errorf("with %s killed, %d were accepted, want 950 to 1020", dies, accepted)
			}
		})
	}
}

// No count is lost when the nodes restart one after another, as in an upgrade.
func TestCountsSurviveARollingRestart(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		ctx := t.Context()
		for i := range 300 {
			if _, err := w.node("n1").Add(ctx, Key{"accounts", fmt.Sprint(i)}, 7, time.Hour, 10); err != nil {
				t.Fatal(err)
			}
			if _, _, err := w.node("n2").Seen(ctx, Key{"greylist", fmt.Sprint(i)}, time.Hour); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range w.names {
			w.kill(name)
			time.Sleep(time.Second)
			w.start(name)
			time.Sleep(2 * time.Second)
		}
		for i := range 300 {
			if x, err := w.node("n3").Add(ctx, Key{"accounts", fmt.Sprint(i)}, 4, time.Hour, 10); err != nil || !x.Exceeded || x.Used != 7 {
				t.Fatalf("Add(key %d) = %+v, %v, want Over with Used 7", i, x, err)
			}
			if _, known, _ := w.node("n1").Seen(ctx, Key{"greylist", fmt.Sprint(i)}, time.Hour); !known {
				t.Fatalf("Seen(key %d) reports it as unknown, want known", i)
			}
		}
	})
}

// Counts from both sides of a partition add up afterward, without duplicates.
func TestCountsMergeAfterPartition(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		ctx, k := t.Context(), Key{"accounts", "bob"}
		add := func(name string, n int64) Count {
			x, err := w.node(name).Add(ctx, k, n, time.Hour, 100)
			if err != nil {
				t.Fatal(err)
			}
			return x
		}
		add("n1", 10)
		w.set(w.cut, "n1", true)
		time.Sleep(time.Second)
		if a, b := add("n1", 20), add("n2", 30); a.Used > 30 || b.Used != 40 {
			t.Errorf("Add() during the partition = %+v on n1 and %+v on n2, want Used at most 30, and 40", a, b)
		}
		w.set(w.cut, "n1", false)
		time.Sleep(3 * time.Second)
		for _, name := range w.names {
			if x := add(name, 0); x.Used != 60 {
				t.Errorf("%s: Add(0) after the partition = %+v, want Used 60", name, x)
			}
		}
	})
}

// An unresponsive owner costs one timeout, and is then skipped.
func TestUnresponsiveOwnerIsSkipped(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		w.set(w.slow, "n1", true)
		start := time.Now()
		accepted := w.load(Key{"accounts", "bob"}, 30, 10, 10*time.Millisecond, time.Hour, 1000)
		if elapsed := time.Since(start); accepted != 300 || elapsed > 4*time.Second {
			t.Errorf("%d were accepted in %v, want 300 within 4s", accepted, elapsed)
		}
	})
}

// Limits hold when clocks are off by a minute.
func TestLimitHoldsWithClockSkew(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		w.skewClock("n1", -time.Minute)
		w.skewClock("n3", time.Minute)
		time.AfterFunc(1200*time.Millisecond, func() { w.kill("n2") })
		if accepted := w.load(Key{"accounts", "bob"}, 12, 200, 30*time.Millisecond, time.Hour, 1000); accepted < 950 || accepted > 1020 {
			t.Errorf("%d were accepted, want 950 to 1020", accepted)
		}
	})
}

// A generous limit does not cost an RPC per message.
func TestGenerousLimitNeedsFewRPCs(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		before := w.callCount()
		if accepted := w.load(Key{"domains", "corp.example"}, 30, 1000, time.Millisecond, time.Hour, 1_000_000); accepted != 30_000 {
			t.Errorf("%d were accepted, want 30000", accepted)
		}
		if calls := w.callCount() - before; calls > 300 {
			t.Errorf("%d RPCs for 30,000 messages, want at most 300", calls)
		}
		time.Sleep(2 * time.Second)
		if used, err := w.node("n2").Get(t.Context(), Key{"domains", "corp.example"}, time.Hour); used != 30_000 || err != nil {
			t.Errorf("Get() = %d, %v, want 30000", used, err)
		}
	})
}

// List returns the keys of all nodes once each, and Reset reaches all nodes.
func TestListAndReset(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		ctx := t.Context()
		for i := range 40 {
			if _, err := w.node("n1").Add(ctx, Key{"accounts", fmt.Sprint(i)}, int64(i+1), time.Hour, 100); err != nil {
				t.Fatal(err)
			}
		}
		list, err := w.node("n2").List(ctx, "accounts", "", 10)
		if err != nil || len(list) != 10 || list[0].Name != "39" || list[0].Used != 40 || list[0].Limit != 100 || list[0].Window != time.Hour {
			t.Fatalf("List() = %+v, %v, want 10 items, starting with key 39 at 40 of 100 per hour", list, err)
		}
		if err := w.node("n3").Reset(ctx, list[0].Key); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, name := range w.names {
			if used, err := w.node(name).Get(ctx, list[0].Key, time.Hour); used != 0 || err != nil {
				t.Errorf("%s: Get() after Reset() = %d, %v, want 0", name, used, err)
			}
		}
	})
}

// Another member can clear a key in place of its owner, but cannot confirm the reset.
func TestResetNeedsTheOwner(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		k := Key{"accounts", "bob"}
		owner, other := w.node("n1").ownerAmongAll(k), "n1"
		if other == owner {
			other = "n2"
		}
		w.set(w.cut, owner, true)
		for _, when := range []string{"at once", "after the owner has been excluded"} {
			if err := w.node(other).Reset(t.Context(), k); err == nil {
				t.Errorf("Reset() %s succeeded, want an error", when)
			}
			time.Sleep(time.Second)
		}
		w.set(w.cut, owner, false)
		time.Sleep(time.Minute)
		if err := w.node(other).Reset(t.Context(), k); err != nil {
			t.Errorf("Reset() after the owner has returned = %v", err)
		}
	})
}

// A flood of keys in one set stays within the memory limit, and does not evict other sets.
func TestLargeSetDoesNotEvictOthers(t *testing.T) {
	c, err := New(Options{MemoryBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	for i := range 1000 {
		if _, err := c.Add(ctx, Key{"accounts", fmt.Sprint(i)}, 5, time.Hour, 10); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 200_000 {
		if _, _, err := c.Seen(ctx, Key{"greylist", fmt.Sprintf("192.0.2.0/24 a%d@x b@y", i)}, 48*time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	size := 0
	for _, b := range c.buckets {
		size += b.size
	}
	if size > 8<<20 {
		t.Errorf("the records use %d bytes, want at most 8 MiB", size)
	}
	kept := 0
	for i := range 1000 {
		if used, _ := c.Get(ctx, Key{"accounts", fmt.Sprint(i)}, time.Hour); used == 5 {
			kept++
		}
	}
	if kept < 990 {
		t.Errorf("%d of 1000 accounts are left, want at least 990", kept)
	}
}

// An owner that was stalled does not know that another member has stood in for it.
func TestOwnerLearnsOfMissedCounts(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		k := Key{"accounts", "bob"}
		order := w.node("n1").membership.Load().order[bucketOf(k)]
		owner := w.node(order[0].Name)
		standIn := w.node(order[1].Name)
		fits := func(n *testNode, amount int64) bool {
			x, err := n.Add(t.Context(), k, amount, time.Hour, 20)
			return err == nil && !x.Exceeded
		}
		fits(owner, 5)
		for _, m := range order[1:] {
			w.node(m.Name).backOffMember(order[0].Name, errShortResponse)
		}
		if !fits(standIn, 12) || fits(owner, 4) || !fits(owner, 3) || fits(standIn, 1) {
			t.Error("the members did not admit exactly 20")
		}
	})
}

func TestQueryOfAGenerousLimitNeedsNoRPC(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, w *testCluster) {
		for _, name := range w.names {
			add := func(n int64) {
				if x, err := w.node(name).Add(t.Context(), Key{"accounts", "bob"}, n, time.Hour, 1e6); err != nil || x.Exceeded {
					t.Fatalf("Add() = %+v, %v", x, err)
				}
			}
			add(1)
			before := time.Now()
			add(0)
			if time.Since(before) > 0 {
				t.Errorf("%s has waited for another member", name)
			}
		}
	})
}
