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
	windowMillis, limit         int64
	remaining, unreported, used int64
	expiresAt                   time.Time
}

// take counts o locally if the key has enough credit. Otherwise it ends the credit and moves the unreported
// amount to o.Unreported.
func (c *credits) take(o *op) (used int64, ok bool) {
	if o.Amount < 0 || o.Limit < 0 { // a refund, or no limit
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.keys[o.Key]
	if x == nil {
		return 0, false
	}
	if max(o.Amount, 1) > x.remaining || x.windowMillis != o.WindowMillis || x.limit != o.Limit || time.Now().After(x.expiresAt) {
		o.Unreported = x.unreported
		delete(c.keys, o.Key)
		return 0, false
	}
	x.remaining -= o.Amount
	x.unreported += o.Amount
	return x.used + x.unreported, true
}

// grant stores the credit that a key's owner has granted in result. If a concurrent request has stored one too, the amount
// that was used from it but not yet reported is deducted from the new credit.
func (c *credits) grant(o *op, result *opResult) {
	if result.Credit <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := &credit{windowMillis: o.WindowMillis, limit: o.Limit, remaining: result.Credit, used: result.Used, expiresAt: time.Now().Add(creditTTL)}
	if previous := c.keys[o.Key]; previous != nil {
		x.unreported = previous.unreported
		x.remaining -= x.unreported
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
		if !all && time.Now().Before(x.expiresAt) {
			continue
		}
		delete(c.keys, k)
		if x.unreported > 0 {
			list = append(list, op{Key: k, Kind: opCount, Unreported: x.unreported, WindowMillis: x.windowMillis, Limit: x.limit})
		}
	}
	return list
}
