package window

import (
	"maps"
	"time"

	"quorumta/delivery/site"
)

const (
	// parkTime is the longest time a message stays parked, since another of its recipients may become due.
	parkTime = time.Minute
	// parkRetention is how long an expired entry is kept, so that Parked can explain the wait until the next sweep.
	parkRetention = 10 * time.Minute
	// maxParked limits the number of parked messages. Others are checked on every sweep.
	maxParked = 200_000
)

// parking records until when a message is parked and, if that is the reason, the suspended destination.
type parking struct {
	until time.Time
	site  *site.Site
}

// Park blocks admission of a due message until Unpark is called or parkTime has passed. s is the suspended
// destination, or nil if the reason concerns the message. A nonzero deadline ends the parking earlier and
// routes the message again.
func (w *Window) Park(k Key, s *site.Site, deadline time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.parked) >= maxParked {
		return
	}
	until := w.now().Add(parkTime)
	if !deadline.IsZero() && deadline.Before(until) {
		until = deadline
		w.timers = append(w.timers, reminder{deadline, k})
	}
	w.parked[k] = parking{until, s}
}

// Unpark releases all parked messages and requests a sweep. It is called when suspensions change.
func (w *Window) Unpark() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.parked) == 0 {
		return
	}
	clear(w.parked)
	w.requestSweepLocked()
}

// parkedLocked reports whether a message is parked, and removes an expired entry.
func (w *Window) parkedLocked(k Key) bool {
	p, ok := w.parked[k]
	if ok && !w.now().Before(p.until) {
		delete(w.parked, k)
		return false
	}
	return ok
}

// pruneParkedLocked removes the entries that no sweep has renewed, usually because their messages have left the
// queue. It scans at most once per parkTime.
func (w *Window) pruneParkedLocked(now time.Time) {
	if now.Sub(w.prunedAt) < parkTime {
		return
	}
	w.prunedAt = now
	maps.DeleteFunc(w.parked, func(_ Key, p parking) bool { return now.Sub(p.until) > parkRetention })
}

// Parked returns the destination that a parked message is waiting for, or nil.
func (w *Window) Parked(k Key) *site.Site {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.parked[k].site
}

// requestSweepLocked asks the scanners of all shards to sweep the index.
func (w *Window) requestSweepLocked() {
	w.sweeps++
	close(w.sweep)
	w.sweep = make(chan struct{})
}
