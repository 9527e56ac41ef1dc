package limit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestLimitGrowsOnlyAfterGoodDay(t *testing.T) {
	plan := WarmUpPlan{FirstDay: 50, Growth: 1.5, Until: 1000}
	for name, c := range map[string]struct {
		last WarmUpDay
		want int
	}{
		"nothing is known": {WarmUpDay{}, 50},
		"a good day":       {WarmUpDay{Date: "2026-01-01", Limit: 100, Delivered: 95, Blamed: 5}, 150},
		"worse replies":    {WarmUpDay{Date: "2026-01-01", Limit: 100, Delivered: 94, Blamed: 6}, 100},
		"little mail":      {WarmUpDay{Date: "2026-01-01", Limit: 100, Delivered: 49}, 100},
		"days without":     {WarmUpDay{Date: "2025-12-20", Limit: 100, Delivered: 50}, 150},
		"the end":          {WarmUpDay{Date: "2026-01-01", Limit: 900, Delivered: 900}, 1000},
		"the same day":     {WarmUpDay{Date: "2026-01-02", Limit: 100, Delivered: 100}, 100},
		"a clock is ahead": {WarmUpDay{Date: "2026-01-03", Limit: 100, Delivered: 100}, 100},
	} {
		if got := c.last.advanceTo("2026-01-02", plan); got.Limit != c.want || got.Warm != (c.want == plan.Until) {
			t.Errorf("%s: advanceTo() = %+v, want limit %d", name, got, c.want)
		}
	}
}

// cluster implements Entries and the cluster-wide counter in memory.
type cluster struct {
	mu       sync.Mutex
	notes    map[string]string
	changed  chan struct{}
	reserved map[string]int
	unknown  bool
	// writes counts the calls of SetEntry, which fail with broken unless that is nil.
	writes int
	broken error
	now    time.Time
}

func newCluster() *cluster {
	return &cluster{notes: map[string]string{}, changed: make(chan struct{}), reserved: map[string]int{}, now: time.Unix(1e9, 0)}
}

func (c *cluster) EachEntry(prefix string, f func(key, value string, until time.Time)) {
	for key, value := range c.notes {
		if strings.HasPrefix(key, prefix) {
			f(key, value, time.Time{})
		}
	}
}

func (c *cluster) EntriesChanged() <-chan struct{} { return c.changed }
func (c *cluster) EntriesLoaded() bool             { return !c.unknown }

func (c *cluster) SetEntry(_ context.Context, key, value string, _ time.Time) error {
	if c.writes++; c.broken != nil {
		return c.broken
	}
	c.notes[key] = value
	close(c.changed)
	c.changed = make(chan struct{})
	return nil
}

func (c *cluster) start(node string) *WarmUpTracker {
	return NewWarmUpTracker(WarmUpOptions{Node: node, Entries: c, Now: func() time.Time { return c.now }, Log: slog.New(slog.DiscardHandler),
		Reserve: func(_ context.Context, key string, limit int) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.reserved[key]++
			return c.reserved[key] <= limit
		}})
}

func share() WarmUpShare {
	return WarmUpShare{"192.0.2.1", "gmail", WarmUpPlan{FirstDay: 30, Growth: 2, Until: 1000}}
}

// offer tries to assign n recipients, counts the assigned ones as delivered, and returns their number.
func offer(t *testing.T, x *WarmUpTracker, name string, n int) (accepted int) {
	for i := range n {
		if x.Take(t.Context(), share(), fmt.Sprint(name, i)) {
			accepted++
			x.Count(share(), 1, 0)
		}
	}
	return accepted
}

func TestNodesShareALimit(t *testing.T) {
	c := newCluster()
	n1, n2 := c.start("n1"), c.start("n2")
	if a, b := offer(t, n1, "a", 20), offer(t, n2, "b", 20); a != 20 || b != 10 {
		t.Errorf("before any entry is written, the nodes took %d and %d, want 20 and 10", a, b)
	}
	if !n1.Take(t.Context(), share(), "a0") || !n1.HasCapacity(share(), "a1") || n2.HasCapacity(share(), "c") {
		t.Error("at the limit, assigned recipients must stay allowed and new ones be refused")
	}
	n1.flush(t.Context())
	n2.flush(t.Context())

	clear(c.reserved) // all nodes are killed, and n1 stays dead
	c.unknown = true
	n2 = c.start("n2")
	early := offer(t, n2, "c", 5)
	c.unknown = false
	if late := offer(t, n2, "c", 5); early+late > 0 {
		t.Errorf("after a restart, took %d before loading the entries and %d after, want none", early, late)
	}
	c.now = c.now.Add(24 * time.Hour) // n2's own deliveries would not be enough to raise the limit
	offer(t, n2, "d", 1)
	n2.flush(t.Context())
	if n := offer(t, c.start("n3"), "e", 100); n != 59 {
		t.Errorf("took %d on the next day, want 59", n)
	}
}

func TestManyRejectionsStopWarmupForTheDay(t *testing.T) {
	c := newCluster()
	n1, n2 := c.start("n1"), c.start("n2")
	offer(t, n1, "a", 15)
	n1.Count(share(), 0, 10)
	n1.flush(t.Context())
	if n := offer(t, n1, "a", 20) + offer(t, n2, "b", 5); n > 0 || n2.Status()[0].State() != "stopped" {
		t.Errorf("took %d with status %+v, want 0 and stopped", n, n2.Status())
	}
	c.now = c.now.Add(24 * time.Hour)
	if n := offer(t, n2, "c", 100); n != 30 {
		t.Errorf("took %d on the next day, want 30", n)
	}
}

func TestFutureDatedDayEndsAtNextMidnight(t *testing.T) {
	c, share := newCluster(), WarmUpShare{"192.0.2.1", "provider", WarmUpPlan{FirstDay: 1, Growth: 2, Until: 100}}
	right := c.now
	c.now = right.AddDate(1, 0, 0)
	wrong := c.start("n1")
	wrong.Take(t.Context(), share, "a")
	wrong.flush(t.Context())
	c.now = right
	n1, n2 := c.start("n1"), c.start("n2")
	if n1.HasCapacity(share, "b") {
		t.Error("HasCapacity() = true, want today's count to be kept")
	}
	c.now = right.AddDate(0, 0, 1)
	if !n1.HasCapacity(share, "b") || !n2.HasCapacity(share, "b") {
		t.Error("HasCapacity() = false on the next day, want true")
	}
}

func TestCountsSurviveACrashAtAnyPoint(t *testing.T) {
	s := WarmUpShare{"192.0.2.1", "gmail", WarmUpPlan{FirstDay: 320, Growth: 2, Until: 1000}}
	take := func(x *WarmUpTracker, name string, n int) (accepted int) {
		for i := range n {
			if x.Take(t.Context(), s, fmt.Sprint(name, i)) {
				accepted++
			}
		}
		return accepted
	}
	for before := 0; before <= 320; before += 7 {
		c := newCluster()
		n1 := c.start("n1")
		take(n1, "a", before/2)
		n1.flush(t.Context())
		take(n1, "b", before-before/2)
		if c.writes > 3+before/10 {
			t.Errorf("%d recipients took %d writes, want about one for every ten", before, c.writes)
		}
		clear(c.reserved) // all nodes are killed
		if total := before + take(c.start("n2"), "c", 400); total > 320 || total < 310 {
			t.Errorf("%d recipients were assigned with a crash after %d, want 310 to 320", total, before)
		}
	}
}

func TestUncommittedRecipientIsNotAssigned(t *testing.T) {
	c := newCluster()
	n1 := c.start("n1")
	c.broken = errors.New("no quorum")
	if n := offer(t, n1, "a", 5); n != 0 || c.writes != 1 {
		t.Errorf("took %d with %d failed writes, want 0 with 1", n, c.writes)
	}
	c.broken, c.now = nil, c.now.Add(reserveTimeout)
	if n := offer(t, n1, "a", 5); n != 5 {
		t.Errorf("took %d once writes worked again, want 5", n)
	}
}

func TestWarmUpStartsOverWithoutARestart(t *testing.T) {
	for name, x := range map[string]struct {
		days, otherNodeSendsOn, want int
	}{
		"29 days": {29, -1, 60}, "40 days": {40, -1, 30}, "mail from another node": {40, 20, 60},
	} {
		c := newCluster()
		n1, n2 := c.start("n1"), c.start("n2")
		offer(t, n1, "a", 30)
		n1.flush(t.Context())
		for day := range x.days {
			n1.HasCapacity(share(), "a check is no mail")
			if day == x.otherNodeSendsOn {
				offer(t, n2, "b", 1)
			}
			c.now = c.now.Add(24 * time.Hour)
		}
		if got := offer(t, n1, "c", 100); got != x.want {
			t.Errorf("%s: took %d recipients, want %d", name, got, x.want)
		}
	}
}
