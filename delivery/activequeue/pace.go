package activequeue

import "time"

// pause is a period in which a message is not admitted.
type pause struct {
	until time.Time
	// admissionRefused is set once an admission has been refused.
	admissionRefused bool
}

// Pace keeps a message from being admitted for the duration d, or until Unpark is called. If an admission is refused in
// that time, TakeDueForRouting returns the message afterward. Unlike Park, it also applies to Readmit.
func (w *Queue) Pace(k Key, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paced[k] = &pause{until: w.now().Add(d)}
}

// postponeLocked reports whether the admission of a message must wait for the end of its pause.
func (w *Queue) postponeLocked(k Key) bool {
	if len(w.paced) == 0 {
		return false
	}
	p := w.paced[k]
	if p == nil || !w.now().Before(p.until) {
		return false
	}
	p.admissionRefused = true
	return true
}

// takePostponedLocked removes the pauses that have ended, and returns the messages that have waited for that.
func (w *Queue) takePostponedLocked(now time.Time) (keys []Key) {
	for k, p := range w.paced {
		if now.Before(p.until) {
			continue
		}
		delete(w.paced, k)
		if p.admissionRefused {
			keys = append(keys, k)
		}
	}
	return keys
}
