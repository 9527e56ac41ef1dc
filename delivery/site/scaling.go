package site

import (
	"cmp"
	"math"
	"sync"
	"time"
)

const (
	// Shorter transactions count as minDuration, because their differences come from this node's load.
	minDuration = 25 * time.Millisecond
	// The fit covers about fitSamples transactions, and needs minFitSamples.
	fitSamples    = 64
	minFitSamples = 8
	// At saturatedSlope, doubling the connections raises throughput by less than a fifth.
	saturatedSlope = 0.75
	// minSignificance is the number of standard errors by which the slope must exceed that of a hop that scales well.
	minSignificance = 3
	scalingSlope    = 0.25
	// A saturated hop is tested again after a pause that starts at minRetest, and quadruples up to maxRetest.
	minRetest = 2 * time.Second
	maxRetest = 2 * time.Minute
)

// scaling estimates whether more connections to a destination raise its throughput. Throughput is the number of
// concurrent transactions divided by their duration, so the hop is saturated if the duration grows in proportion to that
// number. It is safe for concurrent use, and the zero value is ready.
type scaling struct {
	mu sync.Mutex
	// running counts the transactions in progress, and duration is the moving average of those that have delivered mail.
	running  int
	duration time.Duration
	// progressAt is when a transaction last ended, or began after an idle period.
	progressAt time.Time
	// fit relates the logarithms of the two, since the destination was last idle.
	fit lineFit
	// ceiling is the number of connections at which the hop was found saturated, or 0. From retestAt, a quarter more are
	// allowed, and the ceiling is lifted unless those confirm it within retestSamples transactions.
	ceiling       int
	retestAt      time.Time
	retestSamples int
	retestPause   time.Duration
}

// begin records the start of a transaction, and returns how many are in progress.
func (s *scaling) begin(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == 0 {
		s.fit = lineFit{}
		s.progressAt = now
	}
	s.running++
	return s.running
}

// end records the end of a transaction.
func (s *scaling) end(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.progressAt = now
}

// record adds the duration of a delivery that began as one of the given number of concurrent transactions. If durations
// grow with concurrency, the hop is saturated, and record sets a ceiling of at least floor connections. It lifts a
// ceiling that a retest does not confirm.
func (s *scaling) record(concurrent, floor int, duration time.Duration, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.duration == 0 {
		s.duration = duration
	}
	// Exponential moving average.
	s.duration += (duration - s.duration) / 8
	s.fit.add(math.Log(float64(concurrent)), math.Log(max(duration, minDuration).Seconds()))
	if now.Before(s.retestAt) {
		return
	}
	slope, stdErr := s.fit.slope()
	if concurrent > s.ceiling && slope >= saturatedSlope && slope-minSignificance*stdErr >= scalingSlope {
		s.ceiling = cmp.Or(s.ceiling, max(floor, s.running+1))
		s.retestPause = min(max(minRetest, 4*s.retestPause), maxRetest)
		s.retestAt = now.Add(s.retestPause)
		s.retestSamples = fitSamples + 2*s.ceiling
		return
	}
	s.retestSamples--
	if s.retestSamples <= 0 {
		s.ceiling = 0
		s.retestPause = 0
	}
}

// allows reports whether a connection should be added to the open ones, for which so many jobs are waiting.
func (s *scaling) allows(open, waiting int, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ceiling := s.ceiling
	if !now.Before(s.retestAt) {
		// A retest allows a quarter more connections, rounded up.
		ceiling += (ceiling + 3) / 4
	}
	if ceiling > 0 && open >= ceiling {
		return false
	}
	// The average lags behind if the hop has just become slow.
	drainTime := max(s.duration, now.Sub(s.progressAt)) * time.Duration(waiting) / time.Duration(open)
	return s.duration == 0 || drainTime >= backlogTime || waiting >= backlogPerConnection*open
}

// isAtCeiling reports whether the transactions in progress, other than the stalled ones, saturate the hop.
func (s *scaling) isAtCeiling(stalled int, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Before(s.retestAt) && s.running-stalled >= s.ceiling
}

// lineFit is a least-squares line through points whose weights decay exponentially. It holds the weighted sums.
type lineFit struct{ n, x, y, xx, xy, yy float64 }

func (f *lineFit) add(x, y float64) {
	const keep = 1 - 1.0/fitSamples
	f.n = f.n*keep + 1
	f.x = f.x*keep + x
	f.y = f.y*keep + y
	f.xx = f.xx*keep + x*x
	f.xy = f.xy*keep + x*y
	f.yy = f.yy*keep + y*y
}

// slope returns the line's slope and its standard error, which is infinite if the points do not determine it.
func (f *lineFit) slope() (slope, stdErr float64) {
	const minSpread = 0.1
	if f.n < minFitSamples {
		return 0, math.Inf(1)
	}
	xx := f.xx - f.x*f.x/f.n
	if xx < minSpread {
		return 0, math.Inf(1)
	}
	xy := f.xy - f.x*f.y/f.n
	yy := f.yy - f.y*f.y/f.n
	slope = xy / xx
	return slope, math.Sqrt(max(0, yy-slope*xy) / (f.n - 2) / xx)
}
