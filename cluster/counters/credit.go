package counters

import (
	"sync"
	"time"
)

// creditLife is how long a node may count locally before it reports to the owner.
const creditLife = 500 * time.Millisecond

// credits holds the amounts that this node may count without contacting the owner, by key.
type credits struct {
	mu   sync.Mutex
	keys map[Key]*credit
}

// credit is the local allowance for one key. left is what may still be counted, owed is what has been counted
// but not reported, and used is the owner's total at the time of the grant.
type credit struct {
	per, most        int64
	left, owed, used int64
	until            time.Time
}

// take counts o locally if the key has enough credit. Otherwise it ends the credit and moves the unreported
// amount to o.Owed.
func (a *credits) take(o *op) (used int64, ok bool) {
	if o.N <= 0 || o.Most < 0 {
		return 0, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	x := a.keys[o.Key]
	if x == nil {
		return 0, false
	}
	if o.N > x.left || x.per != o.Per || x.most != o.Most || time.Now().After(x.until) {
		o.Owed = x.owed
		delete(a.keys, o.Key)
		return 0, false
	}
	x.left -= o.N
	x.owed += o.N
	return x.used + x.owed, true
}

// grant stores the allowance in an owner's response. A concurrent request may have been granted one too, whose
// unreported amount is carried over.
func (a *credits) grant(o *op, by *opResult) {
	if by.Spare <= 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	x := &credit{per: o.Per, most: o.Most, left: by.Spare, used: by.Used, until: time.Now().Add(creditLife)}
	if before := a.keys[o.Key]; before != nil {
		x.owed = before.owed
		x.left -= x.owed
	}
	a.keys[o.Key] = x
}

// takeExpired removes the expired credits, or all of them if all is set, and returns the operations that
// report their amounts.
func (a *credits) takeExpired(all bool) []op {
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []op
	for k, x := range a.keys {
		if !all && time.Now().Before(x.until) {
			continue
		}
		delete(a.keys, k)
		if x.owed > 0 {
			list = append(list, op{Key: k, What: opCount, Owed: x.owed, Per: x.per, Most: x.most})
		}
	}
	return list
}
