package clock

import (
	"testing"
	"time"
)

func TestAClockThatJumpsIsDistrustedUntilOthersSpeakForIt(t *testing.T) {
	var g Guard
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	if g.Tick(now, 0) != 0 || !g.Trusted(0) {
		t.Fatal("a first reading is no jump")
	}
	if jump := g.Tick(now.Add(time.Hour+10*time.Second), 10*time.Second); jump != time.Hour {
		t.Fatalf("jump = %v, want 1h", jump)
	}
	if g.Trusted(11 * time.Second) {
		t.Error("trusted right after a jump")
	}
	if g.Compare(nil, 1); g.Trusted(11 * time.Second) {
		t.Error("a clock alone speaks for itself")
	}
	if !g.Trusted(11*time.Second + probation) {
		t.Error("distrusted for ever")
	}
	if g.Compare([]time.Duration{time.Second, 2 * time.Second}, 3); g.Trusted(12 * time.Second) {
		t.Error("others speak for a time that the clock showed before it jumped")
	}
	g.BeginCompare()
	if g.Compare([]time.Duration{time.Second, 2 * time.Second}, 3); !g.Trusted(12 * time.Second) {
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
		var g Guard
		g.Compare(c.ahead, c.members)
		if g.Trusted(0) != c.trusted {
			t.Errorf("%s: trusted = %v", c.name, !c.trusted)
		}
	}
}

// TestANodeAloneHasNoOffset: nobody is ahead of it, whatever its clock did, nor is it off for
// members that have left.
func TestANodeAloneHasNoOffset(t *testing.T) {
	var g Guard
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	g.Tick(now, 0)
	if g.Compare([]time.Duration{time.Hour}, 2); g.Trusted(0) {
		t.Fatal("trusted an hour behind the other")
	}
	if offset := g.Compare(nil, 1); offset != 0 || !g.Trusted(0) {
		t.Errorf("alone: offset %v, trusted %v", offset, g.Trusted(0))
	}
	for i := range 3 {
		steady := time.Duration(i+1) * time.Hour
		now = now.Add(9 * time.Hour)
		g.Tick(now, steady)
		if offset := g.Offset(steady); offset != -8*time.Hour {
			t.Errorf("after jump %d the right time is %v ahead", i+1, offset)
		}
		g.BeginCompare()
		if offset := g.Compare(nil, 1); offset != 0 {
			t.Errorf("others are %v ahead, and there are none", offset)
		}
	}
}

// A node adopts the time of a majority, but never that of a single other node.
func TestOnlyAMajoritySetsTheTime(t *testing.T) {
	var g Guard
	if g.Compare([]time.Duration{time.Hour}, 3); g.Offset(0) != 0 || g.Confidence() != Disputed {
		t.Errorf("one against one: offset %v, confidence %d", g.Offset(0), g.Confidence())
	}
	if g.Compare([]time.Duration{time.Hour, time.Hour}, 3); g.Offset(0) != time.Hour || g.Confidence() != Confirmed {
		t.Errorf("two against one: offset %v, confidence %d", g.Offset(0), g.Confidence())
	}
	if g.Compare([]time.Duration{-time.Hour}, 3); g.Offset(0) != time.Hour {
		t.Errorf("one against one again: offset %v", g.Offset(0))
	}
}

// A single node follows a correction at once: a jump back, or one that undoes the jump before it.
func TestASingleNodeFollowsACorrection(t *testing.T) {
	for _, jumps := range [][]time.Duration{{-time.Hour}, {time.Hour, -time.Hour}, {-time.Hour, time.Hour}} {
		var g Guard
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		g.Tick(now, 0)
		g.Compare(nil, 1)
		for _, jump := range jumps {
			now = now.Add(jump)
			g.Tick(now, time.Second)
		}
		if !g.Trusted(time.Second) || g.Offset(time.Second) != 0 {
			t.Errorf("after jumps of %v: offset %v", jumps, g.Offset(time.Second))
		}
	}
}
