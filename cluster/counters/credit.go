package counters

import (
	"sync"
	"time"
)

// creditTTL is how long a node may count locally before it reports to the owner.
const creditTTL = 500 * time.Millisecond

// credits holds the amounts that this node may count without contacting the owner, by key.
type credits struct {
	mu   sync.Mutex
	keys map[Key]*credit
}

// credit is the local allowance for one key. left is what may still be counted, owed is what has been counted
// but not reported, and used is the owner's total at the time of the grant.
type credit struct {
	per, limit             int64
	left, unreported, used int64
	until                  time.Time
}

// take counts o locally if the key has enough credit. Otherwise it ends the credit and moves the unreported
// amount to o.Owed.
func (c *credits) take(o *op) (used int64, ok bool) {
	if o.N <= 0 || o.Most < 0 {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.keys[o.Key]
	if x == nil {
		return 0, false
	}
	if o.N > x.left || x.per != o.Per || x.limit != o.Most || time.Now().After(x.until) {
		o.Owed = x.unreported
		delete(c.keys, o.Key)
		return 0, false
	}
	x.left -= o.N
	x.unreported += o.N
	return x.used + x.unreported, true
}

// grant stores the allowance in an owner's response. A concurrent request may have been granted one too, whose
// unreported amount is carried over.
func (c *credits) grant(o *op, by *opResult) {
	if by.Spare <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := &credit{per: o.Per, limit: o.Most, left: by.Spare, used: by.Used, until: time.Now().Add(creditTTL)}
	if before := c.keys[o.Key]; before != nil {
		x.unreported = before.unreported
		x.left -= x.unreported
	}
	c.keys[o.Key] = x
}

// takeExpired removes the expired credits, or all of them if all is set, and returns the operations that
// report their amounts.
func (c *credits) takeExpired(all bool) []op {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []op
	for k, x := range c.keys {
		if !all && time.Now().Before(x.until) {
			continue
		}
		delete(c.keys, k)
		if x.unreported > 0 {
			list = append(list, op{Key: k, What: opCount, Owed: x.unreported, Per: x.per, Most: x.limit})
		}
	}
	return list
}
