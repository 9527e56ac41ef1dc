// Package lockout counts failed login attempts and locks out clients that guess passwords. Its state is in
// memory, bounded, and safe for concurrent use.
package lockout

import (
	"slices"
	"sync"
	"time"
)

const (
	// MaxFailures is the number of failed attempts allowed within window.
	Most = 10
	last = 10 * time.Minute
	// maxEntries limits the size of each map. evictionSample is the number of entries considered for eviction.
	mostKept = 10_000
	sample   = 16
	// maxStrikes is the number of consecutive failures after which a client is no longer known for an account.
	strikes = 2
)

// Table tracks failed attempts by key, such as a client or an account. When full, it evicts the keys with the
// fewest failures, so that a flood of other keys cannot lift a lockout. The zero value is ready, and it is
// safe for concurrent use.
type Table struct {
	mu sync.Mutex // guards the fields below
	by map[string][]time.Time
	// knownClients holds the clients from which each account has logged in, with the number of failures since.
	at map[place]int
}

type place struct{ client, name string }

// BeginAttempt reports whether who may attempt a login. An allowed attempt counts as a failure until Forgive
// is called, so parallel attempts cannot exceed the limit.
func (t *Table) May(who string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.recentLocked(who, now)
	if len(all) >= Most {
		return false
	}
	if t.by == nil {
		t.by = map[string][]time.Time{}
	}
	if _, known := t.by[who]; !known && len(t.by) >= mostKept {
		t.forgetLocked(now)
	}
	t.by[who] = append(all, now)
	return true
}

// RecordWrongKey counts a failure for who, but only once per distinct key within the window: a program that
// retries an outdated key is not guessing.
func (t *Table) Wrong(who, key string, now time.Time) {
	one := who + " " + key
	t.mu.Lock()
	repeated := len(t.recentLocked(one, now)) > 0
	t.mu.Unlock()
	if !repeated && t.May(one, now) {
		t.May(who, now)
	}
}

// IsLockedOut reports whether who has reached the limit of failed attempts.
func (t *Table) Barred(who string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.recentLocked(who, now)) >= Most
}

// Forgive removes the attempt that started at began, because it was not a wrong guess.
func (t *Table) Forgive(who string, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.by[who]
	if i := slices.IndexFunc(all, began.Equal); i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	if len(all) == 0 {
		delete(t.by, who)
		return
	}
	t.by[who] = all
}

// recentLocked returns the times of the failures of who within the window.
func (t *Table) recentLocked(who string, now time.Time) []time.Time {
	all := t.by[who]
	for len(all) > 0 && now.Sub(all[0]) > last {
		all = all[1:]
	}
	return all
}

// evictLocked removes one key from a random sample: the one with the fewest recent failures or, among equals,
// the oldest last failure.
func (t *Table) forgetLocked(now time.Time) {
	least, guesses, newest, seen := "", 0, time.Time{}, 0
	for who := range t.by { // map order is random
		all := t.recentLocked(who, now)
		end := time.Time{}
		if len(all) > 0 {
			end = all[len(all)-1]
		}
		if seen == 0 || len(all) < guesses || len(all) == guesses && end.Before(newest) {
			least, guesses, newest = who, len(all), end
		}
		if seen++; seen == sample {
			break
		}
	}
	delete(t.by, least)
}

// RecordResult records whether client gave the right password for the account name. See IsKnownClient.
func (t *Table) Tried(client, name string, right bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !right {
		t.wrongLocked(place{client, name})
		return
	}
	if t.at == nil {
		t.at = map[place]int{}
	}
	if _, known := t.at[place{client, name}]; !known && len(t.at) >= mostKept {
		for any := range t.at {
			delete(t.at, any)
			break
		}
	}
	t.at[place{client, name}] = 0
}

// addStrikeLocked counts a failure of a known client, and forgets the client after maxStrikes.
func (t *Table) wrongLocked(at place) {
	wrong, known := t.at[at]
	if !known {
		return
	}
	if t.at[at] = wrong + 1; wrong+1 >= strikes {
		delete(t.at, at)
	}
}

// IsKnownClient reports whether the account has logged in from client and has not failed there repeatedly
// since. Guesses from elsewhere must not lock such a client out.
func (t *Table) Known(client, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.at[place{client, name}]
	return known
}
