package clientlimit

import "sync"

// Limit bounds how much of something each client has at a time. Its methods are safe for concurrent use.
type Limit struct {
	mu   sync.Mutex // guards all below
	most int
	has  map[string]int
}

// NewLimit makes a limit.
func NewLimit(most int) *Limit { return &Limit{most: most, has: map[string]int{}} }

// Set has so many be the most from now on. Who has more keeps them.
func (l *Limit) Set(most int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.most = most
}

// Enter counts one more of a client, unless that is too many. leave takes it back, once.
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
