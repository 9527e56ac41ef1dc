package filter

import (
	"errors"
	"io"
	"sync"
)

// Visit holds the filters' state for one client connection, such as the connection to each milter. The zero
// Visit is ready to use. Its creator must close it when the client disconnects.
type Visit struct {
	mu     sync.Mutex
	kept   map[any]io.Closer
	closed bool
}

// Take removes and returns the value stored under key, which is the filter. It returns nil if there is none.
func (v *Visit) Take(key any) io.Closer {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.kept[key]
	delete(v.kept, key)
	return c
}

// Keep stores c for the client's next command and closes the value that it replaces. If the Visit is closed, c
// is closed at once.
func (v *Visit) Keep(key any, c io.Closer) {
	v.mu.Lock()
	old := v.kept[key]
	if v.closed {
		old = c
	} else {
		if v.kept == nil {
			v.kept = map[any]io.Closer{}
		}
		v.kept[key] = c
	}
	v.mu.Unlock()
	if old != nil {
		_ = old.Close() // there is no caller to report to
	}
}

// Close closes all stored values. It may be called more than once.
func (v *Visit) Close() error {
	v.mu.Lock()
	kept := v.kept
	v.kept, v.closed = nil, true
	v.mu.Unlock()
	var errs []error
	for _, c := range kept {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
