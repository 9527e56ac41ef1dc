// Package lockout remembers who has tried wrong passwords, so that nobody tries many.
package lockout

import (
	"slices"
	"sync"
	"time"
)

const (
	// Most is how many wrong passwords somebody may try within the time last.
	Most = 10
	last = 10 * time.Minute
	// mostKept bounds how many are remembered, and sample is among how many the one to forget is
	// looked for.
	mostKept = 10_000
	sample   = 16
	// strikes is how many wrong passwords in a row it takes until an address counts as a stranger to an
	// account.
	strikes = 2
)

// Table remembers guesses, by whoever makes them. When it is full it forgets who has guessed least: a
// flood of other names does not make room for more guesses of the same. The zero value is ready; its
// methods are safe for concurrent use.
type Table struct {
	mu sync.Mutex // guards all below
	by map[string][]time.Time
	// at are the addresses at which accounts have logged in, with the wrong passwords since then.
	at map[place]int
}

type place struct{ client, name string }

// May reports whether somebody may try. That counts as a wrong guess until it is forgiven: whoever tries
// many passwords at once has no more of them.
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

// Wrong counts a wrong key, once however often somebody repeats it: a program that has an old one
// guesses nothing.
func (t *Table) Wrong(who, key string, now time.Time) {
	one := who + " " + key
	t.mu.Lock()
	repeated := len(t.recentLocked(one, now)) > 0
	t.mu.Unlock()
	if !repeated && t.May(one, now) {
		t.May(who, now)
	}
}

// Barred reports whether somebody has tried too many wrong passwords.
func (t *Table) Barred(who string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.recentLocked(who, now)) >= Most
}

// Forgive takes back what was no wrong guess.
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

func (t *Table) recentLocked(who string, now time.Time) []time.Time {
	all := t.by[who]
	for len(all) > 0 && now.Sub(all[0]) > last {
		all = all[1:]
	}
	return all
}

// forgetLocked forgets one of some: who has guessed least, and of those whose last guess is oldest.
func (t *Table) forgetLocked(now time.Time) {
	least, guesses, newest, seen := "", 0, time.Time{}, 0
	for who := range t.by { // the order is random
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

// Tried notes whether the password for an account was right that came from an address.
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

func (t *Table) wrongLocked(at place) {
	wrong, known := t.at[at]
	if !known {
		return
	}
	if t.at[at] = wrong + 1; wrong+1 >= strikes {
		delete(t.at, at)
	}
}

// Known reports whether an account has logged in at an address before, and nobody has guessed its
// password there since. What others guess elsewhere does not keep it out.
func (t *Table) Known(client, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.at[place{client, name}]
	return known
}
