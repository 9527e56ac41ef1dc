package clientlimit

import "sync"

// Limit caps the number of concurrent operations per client. It is safe for concurrent use.
type Limit struct {
	mu   sync.Mutex // guards the fields below
	most int
	has  map[string]int
}

// NewLimit returns a Limit that allows limit concurrent operations per client.
func NewLimit(most int) *Limit { return &Limit{most: most, has: map[string]int{}} }

// Set changes the limit. Operations already admitted are not affected.
func (l *Limit) Set(most int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.most = most
}

// Enter admits one more operation for client, or returns false if the client is at its limit. Call leave when
// the operation ends; repeated calls have no effect.
func (l *Limit) Enter(client string) (leave func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.has[client] >= l.most {
		return nil, false
	}
	l.has[client]++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.has[client]--; l.has[client] == 0 {
			delete(l.has, client)
		}
	}), true
}
