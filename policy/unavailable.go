package policy

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// UnavailableError is the error of an expression that depends on an unavailable source, such as a table or a DNS
// server. Its message includes the query, and the duration if that was a second or more.
type UnavailableError struct {
	Err      error
	Duration time.Duration

	warn bool
}

// Error implements error.
func (e *UnavailableError) Error() string {
	if e.Duration < time.Second {
		return e.Err.Error()
	}
	return fmt.Sprintf("%v (after %v)", e.Err, e.Duration.Round(time.Second/10))
}

// Unwrap returns the source's error.
func (e *UnavailableError) Unwrap() error { return e.Err }

// Level returns the log level for the error. Every deferred message has the same error, so it is a warning
// only once per source and warnInterval, and otherwise informational. Only the transaction's goroutine may
// call it.
func (e *UnavailableError) Level() slog.Level {
	if !e.warn {
		return slog.LevelInfo
	}
	e.warn = false
	return slog.LevelWarn
}

// outageWarnings records when a warning was last issued for each failing source. It is safe for concurrent use.
type outageWarnings struct {
	mu       sync.Mutex
	warnedAt map[query]time.Time
}

// warnInterval is the minimum time between warnings about one source.
const warnInterval = 5 * time.Minute

// wrapError wraps err in an UnavailableError if it is the failure of a source. Other errors, and nil, are returned
// unchanged.
func (o *outageWarnings) wrapError(err error, source query, elapsed time.Duration) error {
	switch {
	case err == nil || errors.Is(err, errNoSource) || errors.Is(err, errCircular) || IsNotRecorded(err):
		return err
	case source.readsContent():
		return err // the content is local
	case source.kind == queryRcptVerified:
		source.source = "" // untrusted clients choose the domain
	}
	return &UnavailableError{Err: err, Duration: elapsed, warn: o.claimWarning(source, time.Now())}
}

// claimWarning reports whether a warning about the source is due, and if so records it. The configuration names
// the sources, so the map stays small.
func (o *outageWarnings) claimWarning(source query, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.warnedAt[source]; ok && now.Sub(at) < warnInterval {
		return false
	}
	if o.warnedAt == nil {
		o.warnedAt = map[query]time.Time{}
	}
	o.warnedAt[source] = now
	return true
}
