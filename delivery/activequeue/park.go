package activequeue

import (
	"maps"
	"time"

	"quorumta/delivery/site"
)

const (
	// parkTime is the longest time a message stays parked, since another of its recipients may become due.
	parkTime = time.Minute
	// parkRetention is how long an expired entry is kept, so that ParkingOf can explain the wait until the next sweep.
	parkRetention = 10 * time.Minute
	// maxParked limits the number of parked messages. Others are checked on every sweep.
	maxParked = 200_000
)

// Parking says why a message is parked.
type Parking struct {
	// Site is the suspended destination, or nil if the reason concerns the message.
	Site *site.Site
	// Suspension is the key of an operator's suspension, if that is the reason. OverdueAt is when it will have delayed
	// the message for too long, or zero if it ends in time.
	Suspension string
	OverdueAt  time.Time
}

// parkedEntry records until when a message is parked, and why.
type parkedEntry struct {
	until  time.Time
	reason Parking
}

// Park blocks admission of the due message k until Unpark is called or parkTime has passed. reason, which may be nil,
// is kept for ParkingOf. A deadline within parkTime ends the parking earlier, and schedules a reminder to route the
// message again. Park does nothing if maxParked messages are parked already.
func (w *Queue) Park(k Key, reason *Parking, deadline time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.parked) >= maxParked {
		return
	}
	until := w.now().Add(parkTime)
	if !deadline.IsZero() && deadline.Before(until) {
		until = deadline
		w.reminders = append(w.reminders, reminder{deadline, k})
	}
	p := parkedEntry{until: until}
	if reason != nil {
		p.reason = *reason
	}
	w.parked[k] = p
}

// Unpark releases all parked and paced messages and requests a sweep. It is called when suspensions change.
func (w *Queue) Unpark() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.paced {
		p.until = time.Time{}
	}
	if len(w.parked) == 0 {
		return
	}
	clear(w.parked)
	w.requestSweepLocked()
}

// parkedLocked reports whether a message is parked, and removes an expired entry.
func (w *Queue) parkedLocked(k Key) bool {
	p, ok := w.parked[k]
	if ok && !w.now().Before(p.until) {
		delete(w.parked, k)
		return false
	}
	return ok
}

// pruneParkedLocked removes the entries that no sweep has renewed, usually because their messages have left the
// queue. It scans at most once per parkTime.
func (w *Queue) pruneParkedLocked(now time.Time) {
	if now.Sub(w.prunedAt) < parkTime {
		return
	}
	w.prunedAt = now
	maps.DeleteFunc(w.parked, func(_ Key, p parkedEntry) bool { return now.Sub(p.until) > parkRetention })
}

// ParkingOf returns why a message is parked, or the zero Parking.
func (w *Queue) ParkingOf(k Key) Parking {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.parked[k].reason
}

// requestSweepLocked asks the scanners of all shards to sweep the index.
func (w *Queue) requestSweepLocked() {
	w.sweepRequests++
	close(w.sweepRequested)
	w.sweepRequested = make(chan struct{})
}
