package policy

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Unanswered is the error of an expression that depends on an unavailable source, such as a table or a DNS
// server. Its message includes the query, and the duration if that was a second or more.
type Unanswered struct {
	Err  error
	Took time.Duration

	warn bool
}

// Error implements error.
func (u *Unanswered) Error() string {
	if u.Took < time.Second {
		return u.Err.Error()
	}
	return fmt.Sprintf("%v (after %v)", u.Err, u.Took.Round(time.Second/10))
}

// Unwrap returns the source's error.
func (u *Unanswered) Unwrap() error { return u.Err }

// Level returns the log level for the error. Every deferred message has the same error, so it is a warning
// only once per source and warnInterval, and otherwise informational. Only the transaction's goroutine may
// call it.
func (u *Unanswered) Level() slog.Level {
	if !u.warn {
		return slog.LevelInfo
	}
	u.warn = false
	return slog.LevelWarn
}

// outages records when a warning was last issued for each failing source. It is safe for concurrent use.
type outages struct {
	mu     sync.Mutex
	warned map[query]time.Time
}

// warnInterval is the minimum time between warnings about one source.
const warnInterval = 5 * time.Minute

// wrapError wraps err in an Unanswered if it is the failure of a source. Other errors, and nil, are returned
// unchanged.
func (o *outages) wrapError(err error, whom query, took time.Duration) error {
	switch {
	case err == nil || errors.Is(err, errNoSource) || errors.Is(err, errCircular) || NotKept(err):
		return err
	case whom.readsContent():
		return err // the content is local
	case whom.kind == queryRcptVerified:
		whom.source = "" // untrusted clients choose the domain
	}
	return &Unanswered{Err: err, Took: took, warn: o.shouldWarn(whom, time.Now())}
}

// shouldWarn reports whether a warning about the source is due, and if so records it. The configuration names
// the sources, so the map stays small.
func (o *outages) shouldWarn(whom query, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.warned[whom]; ok && now.Sub(at) < warnInterval {
		return false
	}
	if o.warned == nil {
		o.warned = map[query]time.Time{}
	}
	o.warned[whom] = now
	return true
}
