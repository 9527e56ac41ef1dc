package wire

import (
	"sync"
	"time"
)

// maxLogsPerMinute limits how many rejections are logged per reason and minute. An untrusted client can cause
// a thousand per second.
const maxLogsPerMinute = 20

// logLimiter limits the rate at which rejections are logged. The zero value is ready to use.
type logLimiter struct {
	mu      sync.Mutex // guards the rest
	reasons map[string]*logWindow
}

// logWindow counts the logged and suppressed rejections for one reason in one minute.
type logWindow struct {
	since               time.Time
	written, suppressed int
}

// allow reports whether a rejection should be logged. At the start of a new window, it also returns how many
// were suppressed in the previous one.
func (l *logLimiter) allow(reason string, now time.Time) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reasons == nil {
		l.reasons = map[string]*logWindow{}
	}
	r := l.reasons[reason]
	if r == nil {
		r = &logWindow{since: now}
		l.reasons[reason] = r
	}
	if now.Sub(r.since) >= time.Minute {
		suppressed = r.suppressed
		*r = logWindow{since: now}
	}
	if r.written == maxLogsPerMinute {
		r.suppressed++
		return 0, false
	}
	r.written++
	return suppressed, true
}
