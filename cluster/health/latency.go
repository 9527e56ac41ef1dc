package health

import (
	"slices"
	"sync"
	"time"
)

const (
	// The median is taken over the last syncWindowSize syncs, and needs at least minSyncSamples.
	syncWindowSize = 64
	minSyncSamples = 16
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
	last   [syncWindowSize]time.Duration
	count  int
	slower bool
	since  time.Time // since when the measurements have contradicted slower; zero if they do not
}

// record adds the duration of one fsync.
func (l *syncLatency) record(latency time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last[l.count%syncWindowSize] = latency
	l.count++
}

// median returns the median of the recent latencies, or 0 if there are too few.
func (l *syncLatency) median() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count < minSyncSamples {
		return 0
	}
	return medianDuration(slices.Clone(l.last[:min(l.count, syncWindowSize)]))
}

// medianDuration sorts the durations in place and returns the upper median.
func medianDuration(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// compare reports whether the disk is slower than the others, whose medians are given, and whether that has
// just changed.
func (l *syncLatency) compare(now time.Time, peers []time.Duration) (slower, changed bool) {
	own := l.median()
	l.mu.Lock()
	defer l.mu.Unlock()
	if own == 0 || len(peers) == 0 { // nothing to compare
		l.since = time.Time{}
		return l.slower, false
	}
	limit := max(slowFactor*medianDuration(peers), tolerableLatency)
	minDuration := slowerAfter
	if l.slower {
		limit = limit / 2 // hysteresis: recovery requires a clearly lower latency
		minDuration = recoveredAfter
	}
	switch {
	case own > limit == l.slower: // the measurement agrees with the current state
		l.since = time.Time{}
	case l.since.IsZero():
		l.since = now
	case now.Sub(l.since) >= minDuration:
		l.slower = !l.slower
		l.since = time.Time{}
		return l.slower, true
	}
	return l.slower, false
}
