package clock

import (
	"testing"
	"time"
)

func TestClockIsUntrustedAfterJumpUntilConfirmed(t *testing.T) {
	var g Estimator
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	if g.Tick(now, 0) != 0 || !g.IsTrusted(0) {
		t.Fatal("the first reading was treated as a jump")
	}
	if jump := g.Tick(now.Add(time.Hour+10*time.Second), 10*time.Second); jump != time.Hour {
		t.Fatalf("jump = %v, want 1h", jump)
	}
	if g.IsTrusted(11 * time.Second) {
		t.Error("trusted right after a jump")
	}
	if g.Compare(nil, 1); g.IsTrusted(11 * time.Second) {
		t.Error("Trusted() = true after a jump with no other clock to confirm it")
	}
	if !g.IsTrusted(11*time.Second + probation) {
		t.Error("Trusted() = false after the probation period")
	}
	if g.Compare([]time.Duration{time.Second, 2 * time.Second}, 3); g.IsTrusted(12 * time.Second) {
		t.Error("Trusted() = true from a comparison that began before the jump")
	}
	g.BeginCompare()
	if g.Compare([]time.Duration{time.Second, 2 * time.Second}, 3); !g.IsTrusted(12 * time.Second) {
		t.Error("distrusted although two others agree")
	}
}

func TestTheMedianOfAMajorityDecides(t *testing.T) {
	hour := time.Hour
	for _, c := range []struct {
		name    string
		ahead   []time.Duration
		members int
		trusted bool
	}{
		{"alone", nil, 1, true},
		{"two others far ahead", []time.Duration{hour, hour + time.Second}, 3, false},
		{"two others far behind", []time.Duration{-hour, -hour}, 3, false},
		{"one of two others is off", []time.Duration{hour, 0}, 3, true},
		{"the only other one that answers is behind", []time.Duration{-hour}, 3, false},
		{"the only other one that answers is ahead", []time.Duration{hour}, 3, false},
		{"the only other one that answers agrees", []time.Duration{time.Second}, 3, true},
		{"no majority", []time.Duration{hour}, 5, true},
	} {
		var g Estimator
		g.Compare(c.ahead, c.members)
		if g.IsTrusted(0) != c.trusted {
			t.Errorf("%s: Trusted() = %v, want %v", c.name, !c.trusted, c.trusted)
		}
	}
}

// A single node has no offset from other nodes, whatever its clock did or former members reported.
func TestANodeAloneHasNoOffset(t *testing.T) {
	var g Estimator
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	g.Tick(now, 0)
	if g.Compare([]time.Duration{time.Hour}, 2); g.IsTrusted(0) {
		t.Fatal("Trusted() = true while an hour behind the other node")
	}
	if offset := g.Compare(nil, 1); offset != 0 || !g.IsTrusted(0) {
		t.Errorf("single node: Compare() = %v, Trusted() = %v, want 0 and true", offset, g.IsTrusted(0))
	}
	for i := range 3 {
		steady := time.Duration(i+1) * time.Hour
		now = now.Add(9 * time.Hour)
		g.Tick(now, steady)
		if offset := g.Offset(steady); offset != -8*time.Hour {
			t.Errorf("Offset() after jump %d = %v, want -8h", i+1, offset)
		}
		g.BeginCompare()
		if offset := g.Compare(nil, 1); offset != 0 {
			t.Errorf("Compare() without other nodes = %v, want 0", offset)
		}
	}
}

// A node adopts the time of a majority, but never that of a single other node.
func TestOnlyAMajoritySetsTheTime(t *testing.T) {
	var g Estimator
	if g.Compare([]time.Duration{time.Hour}, 3); g.Offset(0) != 0 || g.Confidence() != Disputed {
		t.Errorf("one against one: offset %v, confidence %d, want 0 and Disputed", g.Offset(0), g.Confidence())
	}
	if g.Compare([]time.Duration{time.Hour, time.Hour}, 3); g.Offset(0) != time.Hour || g.Confidence() != Confirmed {
		t.Errorf("two against one: offset %v, confidence %d, want 1h and Confirmed", g.Offset(0), g.Confidence())
	}
	if g.Compare([]time.Duration{-time.Hour}, 3); g.Offset(0) != time.Hour {
		t.Errorf("one against one again: offset %v, want 1h", g.Offset(0))
	}
}

// A single node follows a correction at once: a jump back, or one that undoes the jump before it.
func TestASingleNodeFollowsACorrection(t *testing.T) {
	for _, jumps := range [][]time.Duration{{-time.Hour}, {time.Hour, -time.Hour}, {-time.Hour, time.Hour}} {
		var g Estimator
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		g.Tick(now, 0)
		g.Compare(nil, 1)
		for _, jump := range jumps {
			now = now.Add(jump)
			g.Tick(now, time.Second)
		}
		if !g.IsTrusted(time.Second) || g.Offset(time.Second) != 0 {
			t.Errorf("after jumps of %v: offset %v, want 0 and a trusted clock", jumps, g.Offset(time.Second))
		}
	}
}
