package clock

import (
	"slices"
	"sync"
	"time"
)

const (
	// most is how far a clock may be off.
	most = 60 * time.Second
	// probation is how long a clock that jumped is distrusted where no majority
	// of other clocks speaks for it.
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

// Guard compares a node's wall clock with its monotonic one and with the
// clocks of the other members. Its methods are safe for concurrent use.
type Guard struct {
	mu         sync.Mutex
	confidence Confidence
	alone      bool          // there were no other members at the last comparison
	off        bool          // the members' median says so
	offset     time.Duration // from this clock to the right time, as far as it is known
	wall       time.Time     // at the last Tick
	steady     time.Duration // monotonic reading at the last Tick
	ticked     bool
	distrust   time.Duration // monotonic reading until which a jump counts
	jumps      int           // so far
	asked      int           // jumps when the other members were asked
}

// Tick takes a reading of the wall clock and, at the same moment, one of the
// monotonic clock. It returns by how much the wall clock has jumped since the
// last Tick if that is too much, and 0 otherwise.
func (g *Guard) Tick(wall time.Time, steady time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	jump := wall.Round(0).Sub(g.wall) - (steady - g.steady)
	if !g.ticked || jump.Abs() <= most {
		jump = 0
	}
	g.wall, g.steady, g.ticked = wall.Round(0), steady, true
	if jump == 0 {
		return 0
	}
	if !g.off && steady >= g.distrust {
		g.offset = 0 // an earlier jump was put right, or has become the time
	}
	g.distrust = steady + probation
	g.offset -= jump
	g.jumps++
	if g.alone && g.offset.Abs() <= most { // the jump undid an earlier one
		g.distrust = 0
	}
	return jump
}

// Offset is by how much the right time is ahead of this node's clock, as far as is known at
// the monotonic reading: 0 while the clock is trusted.
func (g *Guard) Offset(steady time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.trustedLocked(steady) {
		return 0
	}
	return g.offset
}

// BeginCompare notes that the other members are asked for their clocks from now on.
func (g *Guard) BeginCompare() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked = g.jumps
}

// Compare takes by how much the clocks of the other members that answered are
// ahead of this node's; members counts all, this node included. Without a
// majority nothing changes, nor where this clock has jumped since BeginCompare: they speak
// for the time that it showed before. It returns the median.
func (g *Guard) Compare(ahead []time.Duration, members int) time.Duration {
	all := append(slices.Clone(ahead), 0)
	median := middle(all)
	g.mu.Lock()
	defer g.mu.Unlock()
	if 2*len(all) <= members || g.asked != g.jumps {
		return g.offset
	}
	if g.alone = len(ahead) == 0; g.alone { // nobody contradicts it, nor speaks for it
		g.confidence, g.off = Confirmed, false
		return 0
	}
	g.confidence, g.off = max(g.confidence, Disputed), median.Abs() > most
	if !g.off {
		g.distrust = 0
	}
	// One clock against another proves nothing, so the node does not adopt the other's time.
	agreeing := slices.DeleteFunc(slices.Clone(all), func(d time.Duration) bool { return (d - median).Abs() > most })
	if !g.off || 2*len(agreeing) > len(all) {
		g.confidence, g.offset = Confirmed, median
	}
	return median
}

// middle is the median. Of two in the middle it is the one that is further off:
// where two clocks disagree, neither may decide.
func middle(all []time.Duration) time.Duration {
	slices.Sort(all)
	lower, upper := all[(len(all)-1)/2], all[len(all)/2]
	if lower.Abs() > upper.Abs() {
		return lower
	}
	return upper
}

// Compared reports whether the clock was ever compared with those of a majority.
func (g *Guard) Compared() bool { return g.Confidence() != Unchecked }

// Confidence returns the result of the comparisons so far.
func (g *Guard) Confidence() Confidence {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.confidence
}

// Trusted reports whether the clock may decide, at the monotonic reading. It
// does not know whether there are others that the clock is still to be compared
// with.
func (g *Guard) Trusted(steady time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.trustedLocked(steady)
}

func (g *Guard) trustedLocked(steady time.Duration) bool {
	// A node without peers follows a backward jump at once: it cannot make anything expire.
	return !g.off && (steady >= g.distrust || g.alone && g.offset > 0)
}
