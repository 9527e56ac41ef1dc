package policy

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Unanswered is the error of an expression that hangs on what nobody can tell now: a table or
// a name server is away. It says what was asked, and how long that took if it was long.
type Unanswered struct {
	Err  error
	Took time.Duration

	news bool
}

// Error implements error.
func (u *Unanswered) Error() string {
	if u.Took < time.Second {
		return u.Err.Error()
	}
	return fmt.Sprintf("%v (after %v)", u.Err, u.Took.Round(time.Second/10))
}

// Unwrap gives what the table or the name server has come to.
func (u *Unanswered) Unwrap() error { return u.Err }

// Level is where the error belongs in a log: it is a warning once in a while, and else only
// information, for each message that waits has the same one. The transaction's goroutine
// calls it.
func (u *Unanswered) Level() slog.Level {
	if !u.news {
		return slog.LevelInfo
	}
	u.news = false
	return slog.LevelWarn
}

// outages are who did not answer, with the time at which somebody was warned of it. Safe for
// concurrent use.
type outages struct {
	mu     sync.Mutex
	warned map[question]time.Time
}

// warnAgain is how long an outage is no news.
const warnAgain = 5 * time.Minute

// unanswered is the error that a question has come to: an Unanswered where somebody else was
// asked. nil stays nil.
func (o *outages) unanswered(err error, whom question, took time.Duration) error {
	switch {
	case err == nil || errors.Is(err, errNobody) || errors.Is(err, errItself) || NotKept(err):
		return err
	case whom.ofContent():
		return err // the content is here
	case whom.what == askVerified:
		whom.of = "" // strangers choose it
	}
	return &Unanswered{Err: err, Took: took, news: o.news(whom, time.Now())}
}

// news reports whether it is time to warn. Those who are asked stand in the configuration, so
// that there are never many.
func (o *outages) news(whom question, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.warned[whom]; ok && now.Sub(at) < warnAgain {
		return false
	}
	if o.warned == nil {
		o.warned = map[question]time.Time{}
	}
	o.warned[whom] = now
	return true
}
