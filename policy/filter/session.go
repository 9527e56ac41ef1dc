package filter

import (
	"errors"
	"io"
	"slices"
	"sync"
)

// Session holds the filters' state for one client connection, such as the connection to each milter. The zero
// Session is ready to use. Its creator must close it when the client disconnects.
type Session struct {
	mu     sync.Mutex
	values map[any]io.Closer
	closed bool
}

// Take removes and returns the value stored under key, which is the filter. It returns nil if there is none.
func (s *Session) Take(key any) io.Closer {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.values[key]
	delete(s.values, key)
	return c
}

// Put stores c for the client's next command and closes the value that it replaces. If the Session is closed, c
// is closed at once.
func (s *Session) Put(key any, c io.Closer) {
	s.mu.Lock()
	old := s.values[key]
	if s.closed {
		old = c
	} else {
		if s.values == nil {
			s.values = map[any]io.Closer{}
		}
		s.values[key] = c
	}
	s.mu.Unlock()
	if old != nil {
		_ = old.Close() // there is no caller to report to
	}
}

// Retain closes the values of the filters that are not in chain. Each reload replaces all filters, and a client
// connection can outlive any number of reloads.
func (s *Session) Retain(chain Chain) {
	var obsolete []io.Closer
	s.mu.Lock()
	for key, c := range s.values {
		if !slices.ContainsFunc(chain, func(n Configured) bool { return n.Filter == key }) {
			obsolete = append(obsolete, c)
			delete(s.values, key)
		}
	}
	s.mu.Unlock()
	for _, c := range obsolete {
		_ = c.Close() // no message depends on it
	}
}

// Close closes all stored values. It may be called more than once.
func (s *Session) Close() error {
	s.mu.Lock()
	values := s.values
	s.values = nil
	s.closed = true
	s.mu.Unlock()
	var errs []error
	for _, c := range values {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
