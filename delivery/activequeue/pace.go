package activequeue

import "time"

// pause is a period in which a message is not admitted.
type pause struct {
	until time.Time
	// wanted is set once an admission has been refused.
	wanted bool
}

// Pace keeps a message from being admitted for the duration d, or until Unpark is called. If an admission is refused in
// that time, TakeDueForRouting returns the message afterward. Unlike Park, it also applies to Readmit.
func (w *Window) Pace(k Key, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paced[k] = &pause{until: w.now().Add(d)}
}

// postponeLocked reports whether the admission of a message must wait for the end of its pause.
func (w *Window) postponeLocked(k Key) bool {
	if len(w.paced) == 0 {
		return false
	}
	p := w.paced[k]
	if p == nil || !w.now().Before(p.until) {
		return false
	}
	p.wanted = true
	return true
}

// takePostponedLocked removes the pauses that have ended, and returns the messages that have waited for that.
func (w *Window) takePostponedLocked(now time.Time) (keys []Key) {
	for k, p := range w.paced {
		if now.Before(p.until) {
			continue
		}
		delete(w.paced, k)
		if p.wanted {
			keys = append(keys, k)
		}
	}
	return keys
}
