package disk

import (
	"slices"
	"sync"
	"time"
)

const (
	// The median is taken over the last windowSize syncs, and needs at least minSamples.
	windowSize = 64
	minSamples = 16
	// A disk counts as slower if its latency exceeds both slowFactor times that of the others and
	// tolerableLatency. Smaller differences are harmless.
	slowFactor       = 5
	tolerableLatency = 20 * time.Millisecond
	// That must last for slowerAfter before leadership moves away. It returns once the latency has been below
	// half the limit for recoveredAfter.
	slowerAfter    = 10 * time.Second
	recoveredAfter = time.Minute
)

// syncLatency tracks a disk's recent fsync latencies. It is safe for concurrent use.
type syncLatency struct {
	mu     sync.Mutex // guards the rest
	last   [windowSize]time.Duration
	count  int
	slower bool
	since  time.Time // since when the measurements have contradicted slower; zero if they do not
}

// record adds the duration of one fsync.
func (p *syncLatency) record(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last[p.count%windowSize] = took
	p.count++
}

// median returns the median of the recent latencies, or 0 if there are too few.
func (p *syncLatency) median() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count < minSamples {
		return 0
	}
	return median(slices.Clone(p.last[:min(p.count, windowSize)]))
}

// median sorts the durations in place and returns the upper median.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// compare reports whether the disk is slower than the others, whose medians are given, and whether that has
// just changed.
func (p *syncLatency) compare(now time.Time, others []time.Duration) (slower, changed bool) {
	own := p.median()
	p.mu.Lock()
	defer p.mu.Unlock()
	if own == 0 || len(others) == 0 { // nothing to compare
		p.since = time.Time{}
		return p.slower, false
	}
	limit, lasts := max(slowFactor*median(others), tolerableLatency), slowerAfter
	if p.slower {
		limit, lasts = limit/2, recoveredAfter
	}
	switch {
	case own > limit == p.slower:
		p.since = time.Time{}
	case p.since.IsZero():
		p.since = now
	case now.Sub(p.since) >= lasts:
		p.slower, p.since = !p.slower, time.Time{}
		return p.slower, true
	}
	return p.slower, false
}
