package sink

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Window is the way in which a rate limit counts messages.
type Window string

// Values of Window.
const (
	// Sliding allows the messages in every interval of the period's length.
	Sliding Window = "sliding"
	// Fixed starts a new count with the first message after a period has ended, as Postfix does.
	Fixed Window = "fixed"
	// Bucket is a token bucket that holds the messages of one period.
	Bucket Window = "bucket"
)

// Rate is a limit on the messages of all clients together. The zero Rate allows everything.
type Rate struct {
	Messages int      `json:"messages"`
	Per      Duration `json:"per"`
	Window   Window   `json:"window"`
}

// validate returns an error if r is neither zero nor complete.
func (r Rate) validate() error {
	if r != (Rate{}) && (r.Messages <= 0 || r.Per <= 0 || !slices.Contains([]Window{Sliding, Fixed, Bucket}, r.Window)) {
		return fmt.Errorf("invalid rate of %d per %s in window %q: expected positive values and sliding, fixed or bucket",
			r.Messages, time.Duration(r.Per), r.Window)
	}
	return nil
}

// MinDuration returns the shortest time in which r allows n messages.
func (r Rate) MinDuration(n int) time.Duration {
	if r.Window == Bucket {
		return time.Duration(r.Per) * time.Duration(max(0, n-r.Messages)) / time.Duration(r.Messages)
	}
	return time.Duration(r.Per) * time.Duration((n-1)/r.Messages)
}

// admission holds the state of the rate limit and of greylisting. It is safe for concurrent use.
type admission struct {
	mu sync.Mutex
	// counted lists the times of the messages in the current window.
	counted []time.Time
	// fullAt is when the token bucket is full again.
	fullAt time.Time
	// firstSeen holds the first attempt of each pair of sender and recipient.
	firstSeen map[[2]string]time.Time
}

// allowMessage reports whether r allows another message, and if so counts it.
func (a *admission) allowMessage(r Rate, now time.Time) bool {
	if r.Messages == 0 {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	per := time.Duration(r.Per)
	if r.Window == Bucket {
		fullAt := now.Add(max(0, a.fullAt.Sub(now)) + per/time.Duration(r.Messages))
		if fullAt.Sub(now) > per {
			return false
		}
		a.fullAt = fullAt
		return true
	}
	for len(a.counted) > 0 && now.Sub(a.counted[0]) >= per {
		a.counted = a.counted[1:]
		if r.Window == Fixed {
			a.counted = nil
		}
	}
	if len(a.counted) >= r.Messages {
		return false
	}
	a.counted = append(a.counted, now)
	return true
}

// applyGreylisting reports whether the first attempt from sender to recipient was less than delay ago. If there was none,
// it records now as the first attempt.
func (a *admission) applyGreylisting(sender, recipient string, delay time.Duration, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.firstSeen == nil {
		a.firstSeen = map[[2]string]time.Time{}
	}
	key := [2]string{sender, recipient}
	if _, known := a.firstSeen[key]; !known {
		a.firstSeen[key] = now
	}
	return now.Sub(a.firstSeen[key]) < delay
}

// applyGreylisting reports whether greylisting defers a recipient of the current transaction.
func (s *session) applyGreylisting(m Mode, recipient []byte) bool {
	if m.Greylist == 0 {
		return false
	}
	sender, _, _ := bytes.Cut(s.from, []byte(">"))
	return s.sink.admission.applyGreylisting(string(sender), string(recipient), time.Duration(m.Greylist), time.Now())
}

// refuseExcessConnection replies 421 if the session exceeds the mode's connection limit, and reports whether it did.
func (s *session) refuseExcessConnection() (refused bool) {
	limit := s.sink.Mode().MaxConnections
	s.sink.tally.update(func(t *Stats) {
		refused = limit > 0 && t.Open > int64(limit)
		if refused { // in the same step, so that the session does not count against another
			t.Deferred++
			t.Open--
			s.quit = true
		}
	})
	if refused {
		s.reply("421 4.7.0 sink.bench.example Error: too many connections")
		_ = s.flush() // the session ends either way
	}
	return refused
}
