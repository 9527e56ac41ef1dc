package wire

import (
	"sync"
	"time"
)

// maxLogsPerMinute limits how many rejections are logged per reason and minute. An untrusted client can cause
// a thousand per second.
const mostNotes = 20

// logLimiter limits the rate at which rejections are logged. The zero value is ready to use.
type notes struct {
	mu      sync.Mutex // guards the rest
	reasons map[string]*noted
}

// logWindow counts the logged and suppressed rejections for one reason in one minute.
type noted struct {
	since         time.Time
	written, left int
}

// allow reports whether a rejection should be logged. At the start of a new window, it also returns how many
// were suppressed in the previous one.
func (n *notes) take(reason string, now time.Time) (left int, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reasons == nil {
		n.reasons = map[string]*noted{}
	}
	r := n.reasons[reason]
	if r == nil {
		r = &noted{since: now}
		n.reasons[reason] = r
	}
	if now.Sub(r.since) >= time.Minute {
		left = r.left
		*r = noted{since: now}
	}
	if r.written == mostNotes {
		r.left++
		return 0, false
	}
	r.written++
	return left, true
}
