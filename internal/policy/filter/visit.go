package filter

import (
	"errors"
	"io"
	"sync"
)

// Visit is what filters keep of a client's connection: milters know connections, and have
// one of their own for each. The zero Visit is ready. Whoever has made it closes it when the
// client is gone.
type Visit struct {
	mu   sync.Mutex
	kept map[any]io.Closer
	over bool
}

// Take hands out what was kept under a key, which is the filter; nil where there is nothing.
func (v *Visit) Take(key any) io.Closer {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.kept[key]
	delete(v.kept, key)
	return c
}

// Keep keeps something for the client's next message, in the place of what was kept. It is
// closed at once where the client has gone.
func (v *Visit) Keep(key any, c io.Closer) {
	v.mu.Lock()
	old := v.kept[key]
	if v.over {
		old = c
	} else {
		if v.kept == nil {
			v.kept = map[any]io.Closer{}
		}
		v.kept[key] = c
	}
	v.mu.Unlock()
	if old != nil {
		_ = old.Close() // nobody waits for it
	}
}

// Close closes all that is kept. It may be called again.
func (v *Visit) Close() error {
	v.mu.Lock()
	kept := v.kept
	v.kept, v.over = nil, true
	v.mu.Unlock()
	var errs []error
	for _, c := range kept {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
