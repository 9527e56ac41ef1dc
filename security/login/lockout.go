package login

import (
	"slices"
	"sync"
	"time"
)

const (
	// MaxFailedAttempts is the number of failed attempts allowed within LockoutWindow.
	MaxFailedAttempts = 10
	// LockoutWindow is how long a failed attempt counts.
	LockoutWindow = 10 * time.Minute
	// maxLockoutEntries limits the size of each map. evictionSample is the number of entries considered for eviction.
	maxLockoutEntries = 10_000
	evictionSample    = 16
	// maxStrikes is the number of consecutive failures after which a client is no longer known for an account.
	maxStrikes = 2
)

// Lockout tracks failed attempts by key, such as a client or an account. When full, it evicts the keys with the
// fewest failures, so that a flood of other keys cannot lift a lockout. The zero value is ready, and it is
// safe for concurrent use.
type Lockout struct {
	wrongPasswords wrongPasswords

	mu       sync.Mutex // guards the fields below
	failures map[string][]time.Time
	// knownClients holds the clients from which each account has logged in, with the number of failures since.
	knownClients map[clientAccount]int
}

type clientAccount struct{ client, name string }

// BeginAttempt reports whether who may attempt a login. An allowed attempt counts as a failure until CancelAttempt
// is called, so parallel attempts cannot exceed the limit.
func (t *Lockout) BeginAttempt(client string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.recentLocked(client, now)
	if len(all) >= MaxFailedAttempts {
		return false
	}
	if t.failures == nil {
		t.failures = map[string][]time.Time{}
	}
	if _, known := t.failures[client]; !known && len(t.failures) >= maxLockoutEntries {
		t.evictLocked(now)
	}
	t.failures[client] = append(all, now)
	return true
}

// RecordWrongKey counts a failure for who, but only once per distinct key within the window: a program that
// retries an outdated key is not guessing.
func (t *Lockout) RecordWrongKey(client, key string, now time.Time) {
	one := client + " " + key
	t.mu.Lock()
	repeated := len(t.recentLocked(one, now)) > 0
	t.mu.Unlock()
	if !repeated && t.BeginAttempt(one, now) {
		t.BeginAttempt(client, now)
	}
}

// IsLockedOut reports whether who has reached the limit of failed attempts.
func (t *Lockout) IsLockedOut(client string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.recentLocked(client, now)) >= MaxFailedAttempts
}

// CancelAttempt removes the attempt that started at began, because it was not a wrong guess.
func (t *Lockout) CancelAttempt(client string, start time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.failures[client]
	if i := slices.IndexFunc(all, start.Equal); i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	if len(all) == 0 {
		delete(t.failures, client)
		return
	}
	t.failures[client] = all
}

// recentLocked returns the times of the failures of who within the window.
func (t *Lockout) recentLocked(client string, now time.Time) []time.Time {
	all := t.failures[client]
	for len(all) > 0 && now.Sub(all[0]) > LockoutWindow {
		all = all[1:]
	}
	return all
}

// evictLocked removes one key from a random sample: the one with the fewest recent failures or, among equals,
// the oldest last failure.
func (t *Lockout) evictLocked(now time.Time) {
	victim := ""
	failures := 0
	newest := time.Time{}
	sampled := 0
	for client := range t.failures { // map order is random
		all := t.recentLocked(client, now)
		end := time.Time{}
		if len(all) > 0 {
			end = all[len(all)-1]
		}
		if sampled == 0 || len(all) < failures || (len(all) == failures && end.Before(newest)) {
			victim = client
			failures = len(all)
			newest = end
		}
		sampled++
		if sampled == evictionSample {
			break
		}
	}
	delete(t.failures, victim)
}

// RecordResult records whether client gave the right password for the account name. See IsKnownClient.
func (t *Lockout) RecordResult(client, name string, correct bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !correct {
		t.addStrikeLocked(clientAccount{client, name})
		return
	}
	if t.knownClients == nil {
		t.knownClients = map[clientAccount]int{}
	}
	// A full table evicts an arbitrary entry.
	if _, known := t.knownClients[clientAccount{client, name}]; !known && len(t.knownClients) >= maxLockoutEntries {
		for victim := range t.knownClients {
			delete(t.knownClients, victim)
			break
		}
	}
	t.knownClients[clientAccount{client, name}] = 0
}

// addStrikeLocked counts a failure of a known client, and forgets the client after maxStrikes.
func (t *Lockout) addStrikeLocked(at clientAccount) {
	strikes, known := t.knownClients[at]
	if !known {
		return
	}
	t.knownClients[at] = strikes + 1
	if strikes+1 >= maxStrikes {
		delete(t.knownClients, at)
	}
}

// IsKnownClient reports whether the account has logged in from client and has not failed there repeatedly
// since. Guesses from elsewhere must not lock such a client out.
func (t *Lockout) IsKnownClient(client, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.knownClients[clientAccount{client, name}]
	return known
}
