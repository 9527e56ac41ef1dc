package failures

import (
	"time"
)

const (
	// A failure lapses if its next attempt is overdue by as long as it has lasted, within these bounds. Nothing shows
	// that it has continued, so the next failure starts a new retry schedule.
	minLapse = 30 * time.Minute
	maxLapse = 24 * time.Hour
	// assumedInterval is the retry interval of a failure to which the retry rules have not been applied.
	assumedInterval = 24 * time.Hour
	// purgeInterval is how often expired entries are deleted.
	purgeInterval = time.Hour
)

// due returns when the next attempt is expected.
func (f *Failure) due() time.Time {
	if f.Next.Before(f.Last) {
		return f.Last.Add(assumedInterval)
	}
	return f.Next
}

// hasLapsed reports whether the time for the next attempt has long passed without one.
func (f *Failure) hasLapsed(now time.Time) bool {
	return now.Sub(f.due()) > min(max(f.Last.Sub(f.First), minLapse), maxLapse)
}

// RecordRetry records an attempt for mail that has been deferred for the given time, and must precede its failure. If
// that is the scheduled attempt, the key keeps its age even if a backlog or a suspension has delayed it by up to a day.
func (t *Table) RecordRetry(key Key, deferredFor time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	e, ok := t.retainedLocked(key, now)
	if ok && e.hasLapsed(now) && now.Sub(e.due()) <= min(deferredFor, maxLapse) {
		e.Next = now
		t.setLocked(e, false)
	}
}

// getLocked returns the entry for key, and whether it is an ongoing failure.
func (t *Table) getLocked(key Key, now time.Time) (Entry, bool) {
	e, ok := t.retainedLocked(key, now)
	return e, ok && !e.hasLapsed(now)
}

// retainedLocked is like getLocked, but includes a lapsed failure, whose recovery may still release mail.
func (t *Table) retainedLocked(key Key, now time.Time) (Entry, bool) {
	e, ok := t.entries[key]
	return e, ok && t.isRetainedLocked(&e, now)
}

// isRetainedLocked reports whether e is a failure that has not expired.
func (t *Table) isRetainedLocked(e *Entry, now time.Time) bool {
	return !e.Recovered && now.Sub(e.Last) < t.ttl
}

// purge deletes the expired entries.
func (t *Table) purge() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	t.deleteLocked(func(e Entry) bool { return now.Sub(e.Last) >= t.ttl })
}
