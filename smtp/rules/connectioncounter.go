package rules

import (
	"context"
	"sync"
)

// ConnectionCounter counts this node's open connections. The zero value is ready to use, and it is safe for
// concurrent use.
type ConnectionCounter struct {
	mu     sync.Mutex
	counts map[string]int64
}

// add adds n to a key's count unless that would exceed maximum. A negative maximum means no limit, and a negative n
// decrements.
func (o *ConnectionCounter) add(set, key string, n, maximum int64) RateCount {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.counts == nil {
		o.counts = map[string]int64{}
	}
	name := set + "\x00" + key
	used := o.counts[name]
	if n > 0 && maximum >= 0 && used+n > maximum {
		return RateCount{Used: used, Exceeded: true}
	}
	used += n
	if used <= 0 {
		delete(o.counts, name)
	} else {
		o.counts[name] = used
	}
	return RateCount{Used: used}
}

// add updates the cluster-wide counter for x, or the node's OpenConnections counter if x has no time window.
func (t *RateTable) add(ctx context.Context, x rateIncrement, maximum int64) (RateCount, error) {
	if x.window == 0 {
		return t.OpenConnections.add(x.set, x.key, x.n, maximum), nil
	}
	return t.Counters.Add(ctx, x.set, x.key, x.n, x.window, maximum)
}

// Release releases the concurrent counts in r when a connection closes.
func (t *RateTable) Release(r RateReceipt) {
	for _, x := range r {
		if x.window == 0 {
			t.OpenConnections.add(x.set, x.key, -x.n, -1)
		}
	}
}
