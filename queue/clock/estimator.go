package clock

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxOffset is the largest clock error that is tolerated.
	maxOffset = 60 * time.Second
	// probation is how long a clock is distrusted after a jump, unless a majority of clocks confirms it.
	probation = 10 * time.Minute
)

// Confidence says how well a node knows the time.
type Confidence int

const (
	// Unchecked: the clock has not been compared with a majority yet.
	Unchecked Confidence = iota
	// Disputed: the clocks that answered have never agreed on a time.
	Disputed
	// Confirmed: a majority has agreed on the time, or the node is the only member.
	Confirmed
)

// Estimator compares a node's wall clock with its monotonic one and with the
// clocks of the other members. Its methods are safe for concurrent use.
type Estimator struct {
	mu           sync.Mutex
	confidence   Confidence
	singleNode   bool          // there were no other members at the last comparison
	skewed       bool          // the clock is too far from the members' median
	offset       time.Duration // the estimated correction for this clock
	wall         time.Time     // at the last Tick
	monotonic    time.Duration // monotonic reading at the last Tick
	ticked       bool
	probationEnd time.Duration // monotonic reading at which the probation ends
	jumps        int           // jumps detected so far
	jumpsAtQuery int           // the value of jumps at BeginCompare
	jumpsAtCheck int           // the value of jumps at the last comparison with a majority
}

// Tick records simultaneous readings of the wall clock and the monotonic clock. It returns how far the wall
// clock has jumped since the last Tick, or 0 if that is within maxOffset.
func (g *Estimator) Tick(wall time.Time, monotonic time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	jump := wall.Round(0).Sub(g.wall) - (monotonic - g.monotonic)
	if !g.ticked || jump.Abs() <= maxOffset {
		jump = 0
	}
	g.wall = wall.Round(0)
	g.monotonic = monotonic
	g.ticked = true
	if jump == 0 {
		return 0
	}
	if !g.skewed && monotonic >= g.probationEnd {
		g.offset = 0 // any earlier jump has been corrected or accepted
	}
	g.probationEnd = monotonic + probation
	g.offset -= jump
	g.jumps++
	if g.singleNode && g.offset.Abs() <= maxOffset { // the jump undid an earlier one
		g.probationEnd = 0
	}
	return jump
}

// Offset returns the correction to add to this node's clock at the given monotonic reading. It is 0 while the
// clock is trusted.
func (g *Estimator) Offset(monotonic time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isTrustedLocked(monotonic) {
		return 0
	}
	return g.offset
}

// BeginCompare marks the start of a round of clock queries to the other members.
func (g *Estimator) BeginCompare() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.jumpsAtQuery = g.jumps
}

// Compare updates the estimator with how far the responding members' clocks are ahead of this one, and returns the
// median. members includes this node. If there is no majority, or the clock has jumped since BeginCompare, it
// changes nothing and returns the current offset.
func (g *Estimator) Compare(offsets []time.Duration, members int) time.Duration {
	all := append(slices.Clone(offsets), 0)
	median := medianOffset(all)
	g.mu.Lock()
	defer g.mu.Unlock()
	if 2*len(all) <= members || g.jumpsAtQuery != g.jumps {
		return g.offset
	}
	g.jumpsAtCheck = g.jumps
	g.singleNode = len(offsets) == 0
	if g.singleNode { // no other clock confirms or contradicts this one
		g.confidence = Confirmed
		g.skewed = false
		return 0
	}
	g.confidence = max(g.confidence, Disputed)
	g.skewed = median.Abs() > maxOffset
	if !g.skewed {
		g.probationEnd = 0
	}
	// One clock against another proves nothing, so the node does not adopt the other's time.
	agreeing := slices.DeleteFunc(slices.Clone(all), func(d time.Duration) bool { return (d - median).Abs() > maxOffset })
	if !g.skewed || 2*len(agreeing) > len(all) {
		g.confidence = Confirmed
		g.offset = median
	}
	return median
}

// medianOffset sorts the offsets and returns their median. Of two middle values it returns the one farther
// from zero, so that if two clocks disagree, neither is trusted.
func medianOffset(all []time.Duration) time.Duration {
	slices.Sort(all)
	lower := all[(len(all)-1)/2]
	upper := all[len(all)/2]
	if lower.Abs() > upper.Abs() {
		return lower
	}
	return upper
}

// HasCompared reports whether the clock has ever been compared with a majority of the members.
func (g *Estimator) HasCompared() bool { return g.Confidence() != Unchecked }

// Confidence returns the result of the comparisons so far.
func (g *Estimator) Confidence() Confidence {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.confidence
}

// needsComparison reports whether the time is unconfirmed, or no majority has responded since the last jump.
func (g *Estimator) needsComparison() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.confidence != Confirmed || g.jumpsAtCheck != g.jumps
}

// IsTrusted reports whether the clock may be used to expire mail at the given monotonic reading. It does not
// check whether a first comparison is still pending.
func (g *Estimator) IsTrusted(monotonic time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isTrustedLocked(monotonic)
}

// isTrustedLocked is IsTrusted for callers that hold g.mu.
func (g *Estimator) isTrustedLocked(monotonic time.Duration) bool {
	// A node without peers follows a backward jump at once: it cannot make anything expire.
	return !g.skewed && (monotonic >= g.probationEnd || (g.singleNode && g.offset > 0))
}
