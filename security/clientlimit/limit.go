package clientlimit

import "sync"

// Limit caps the number of concurrent operations per client. It is safe for concurrent use.
type Limit struct {
	mu     sync.Mutex // guards the fields below
	limit  int
	active map[string]int
}

// NewLimit returns a Limit that allows limit concurrent operations per client.
func NewLimit(limit int) *Limit { return &Limit{limit: limit, active: map[string]int{}} }

// Set changes the limit. Operations already admitted are not affected.
func (l *Limit) Set(limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit = limit
}

// Acquire admits one more operation for client, or returns false if the client is at its limit. Call release when the
// operation ends; repeated calls have no effect.
func (l *Limit) Acquire(client string) (release func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active[client] >= l.limit {
		return nil, false
	}
	l.active[client]++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.active[client]--
		if l.active[client] == 0 {
			delete(l.active, client)
		}
	}), true
}
