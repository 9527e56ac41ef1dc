package limit

import (
	"slices"
	"testing"
	"time"
)

// sendTimes returns the times at which a node with an endless backlog sends messages.
func sendTimes(r *Rule, part func(time.Duration) NodeShare, recipients int, duration time.Duration) []time.Duration {
	var p RateLimiter
	var all []time.Duration
	begin := time.Unix(1_700_000_000, 0)
	for at := time.Duration(0); at < duration; {
		wait, ok := p.Reserve(r, part(at), recipients, begin.Add(at), 2*time.Second)
		if !ok {
			at += 100 * time.Millisecond
			continue
		}
		at += wait
		all = append(all, at)
	}
	return all
}

// maxInWindow returns the largest number of times in any window of the given length.
func maxInWindow(all []time.Duration, window time.Duration) int {
	top := 0
	for from := range all {
		to := from
		for to < len(all) && all[to]-all[from] < window {
			to++
		}
		top = max(top, to-from)
	}
	return top
}

// The rate must also be almost fully used.
func TestRateHoldsInEveryWindow(t *testing.T) {
	alone := func(time.Duration) NodeShare { return NodeShare{1, 3} }
	tests := []struct {
		rule         Rule
		recipients   int
		period       time.Duration
		minimum, top int
	}{
		{Rule{MessagesPerMinute: 100}, 1, time.Minute, 94, 100},
		{Rule{MessagesPerMinute: 100}, 50, time.Minute, 94, 100},
		{Rule{MessagesPerMinute: 1}, 1, time.Minute, 0, 2},
		{Rule{MessagesPerMinute: 1000, MessagesPerHour: 600}, 1, time.Hour, 560, 600},
		{Rule{RecipientsPerMinute: 100}, 10, time.Minute, 9, 10},
		{Rule{RecipientsPerMinute: 100}, 500, 10 * time.Minute, 1, 3},
	}
	for _, tt := range tests {
		all := sendTimes(&tt.rule, alone, tt.recipients, 3*tt.period)
		if got := maxInWindow(all, tt.period); got > tt.top || len(all) < 3*tt.minimum {
			t.Errorf("%+v: sent %d in one window and %d in total, want at most %d and at least %d", tt.rule, got, len(all), tt.top, 3*tt.minimum)
		}
	}
}

func TestRateHoldsWhileSharesMove(t *testing.T) {
	r := &Rule{MessagesPerMinute: 100}
	var together []time.Duration
	for node := range 3 {
		part := func(at time.Duration) NodeShare {
			// For 30 s a single node has the whole rate, then each has a third.
			switch turn := int(at/(10*time.Second)) % 6; {
			case turn < 2 && node == 0, turn == 2 && node == 1:
				return NodeShare{1, 3}
			case turn >= 3:
				return NodeShare{1.0 / 3, 3}
			}
			return NodeShare{0, 3}
		}
		together = append(together, sendTimes(r, part, 1, 10*time.Minute)...)
	}
	if n := len(together); n < 900 {
		t.Errorf("sent %d in ten minutes, want at least 900", n)
	}
	slices.Sort(together)
	if got := maxInWindow(together, time.Minute); got > 105 {
		t.Errorf("sent %d in one minute, want at most 105", got)
	}
}

// A node keeps its partial token when its share moves on.
func TestRotatingShareWastesLittleCapacity(t *testing.T) {
	r, begin := &Rule{MessagesPerMinute: 100}, time.Unix(1_700_000_000, 0)
	var nodes [3]RateLimiter
	var together []time.Duration
	for at := time.Duration(0); at < 10*time.Minute; at += 10 * time.Millisecond {
		for i := range nodes {
			part := NodeShare{Nodes: len(nodes)}
			if int(at/time.Second)%len(nodes) == i {
				part.Share = 1
			}
			if _, ok := nodes[i].Reserve(r, part, 1, begin.Add(at), 0); ok {
				together = append(together, at)
			}
		}
	}
	if n, got := len(together), maxInWindow(together, time.Minute); n < 950 || got > 100 {
		t.Errorf("sent %d in ten minutes and %d in one minute, want at least 950 and at most 100", n, got)
	}
}

func TestIdleNodeSendsOneMessageImmediately(t *testing.T) {
	var p RateLimiter
	r, partial, none := &Rule{MessagesPerMinute: 60}, NodeShare{Share: 1.0 / 3, Nodes: 3}, NodeShare{Nodes: 3}
	now := time.Unix(1_700_000_000, 0)
	for _, rest := range []time.Duration{time.Second, time.Hour, 90 * time.Second} {
		now = now.Add(rest)
		p.Reserve(r, none, 1, now, 0) // first call, before it has a share
		now = now.Add(100 * time.Millisecond)
		_, first := p.Reserve(r, partial, 1, now, 0)
		if _, second := p.Reserve(r, partial, 1, now, 0); !first || second {
			t.Errorf("after %v idle: Reserve() = %t, then %t, want true, then false", rest, first, second)
		}
	}
}

func TestReadyAgreesWithTake(t *testing.T) {
	var p RateLimiter
	r, part, now := &Rule{MessagesPerMinute: 60, RecipientsPerMinute: 600}, NodeShare{1, 1}, time.Unix(1_700_000_000, 0)
	for range 3 {
		p.Reserve(r, part, 1, now, time.Second)
	}
	if p.Ready(r, part, now, time.Second) {
		t.Error("Ready() = true after the burst was used up")
	}
	if _, ok := p.Reserve(r, part, 1, now, time.Second); ok {
		t.Error("Reserve() succeeded although the wait exceeds the maximum")
	}
	if !p.Ready(r, part, now.Add(3*time.Second), 0) {
		t.Error("Ready() = false after the bucket was refilled")
	}
	if p.Ready(r, NodeShare{0, 1}, now.Add(time.Hour), time.Hour) {
		t.Error("Ready() = true without a share")
	}
}

func TestReturnRefundsCapacity(t *testing.T) {
	var p RateLimiter
	r, part, now := &Rule{MessagesPerMinute: 120, RecipientsPerMinute: 2400}, NodeShare{1, 1}, time.Unix(1_700_000_000, 0)
	p.Reserve(r, part, 1, now, time.Second)
	now = now.Add(time.Hour) // the bucket is full
	accepted := func() (n int) {
		for ; n < 100; n++ {
			if wait, ok := p.Reserve(r, part, 15, now, time.Second); !ok || wait > 0 {
				if ok {
					p.Release(r, 15)
				}
				return n
			}
		}
		return n
	}
	all := accepted()
	if all == 0 || all == 100 {
		t.Fatalf("burst size = %d, want between 1 and 99", all)
	}
	p.Release(r, 15)
	p.Release(r, 15)
	if again := accepted(); again != 2 {
		t.Errorf("took %d after refunding 2, want 2", again)
	}
}

func TestSingleNodeReachesASmallLimit(t *testing.T) {
	for perMinute := 1; perMinute <= 40; perMinute++ {
		all := sendTimes(&Rule{MessagesPerMinute: perMinute}, func(time.Duration) NodeShare { return NodeShare{1, 1} }, 1, 20*time.Minute)
		if peak := maxInWindow(all, time.Minute); peak > perMinute || len(all) < 19*perMinute {
			t.Errorf("limit %d: sent %d in one minute and %d in twenty", perMinute, peak, len(all))
		}
	}
}

func TestWaitChangesNothing(t *testing.T) {
	var p RateLimiter
	r, part, now := &Rule{MessagesPerMinute: 6}, NodeShare{1, 1}, time.Unix(1_700_000_000, 0)
	p.Reserve(r, part, 1, now, 0)
	now = now.Add(15 * time.Second)
	p.Wait(r, NodeShare{0, 1}, now)
	if !p.Ready(r, part, now, 0) {
		t.Error("Wait() has discarded tokens")
	}
}
