// Package memo shares the results of expensive pure functions, such as parsing, among the steps of a configuration
// change.
//
// A key must determine its value completely, so no entry is ever invalidated, and values must not be modified. A cache
// keeps a new value alive only while it is being requested. After that, the value is found for as long as something
// else, such as the running configuration, refers to it.
package memo

import (
	"runtime"
	"sync"
	"time"
	"weak"
)

// holdPeriod is how long a cache keeps a new value alive after the last request: at least once, and at most twice as long.
const holdPeriod = 15 * time.Second

// Cache maps keys to the values that are still in use. The zero value is ready to use, and is safe for concurrent use. A
// nil Cache computes every value.
type Cache[K comparable, V any] struct {
	mu      sync.Mutex // guards the rest
	entries map[K]*entry[V]
	// newest holds the entry that was computed last in each slot, while that is held.
	newest map[string]*entry[V]
}

// entry is the state of one key. Cache.mu guards the fields other than computing.
type entry[V any] struct {
	computing sync.Mutex
	// callers counts the calls in progress.
	callers int
	value   weak.Pointer[V]
	// held, unless nil, keeps the value alive. requested is set if it has been used in the current holdPeriod.
	held      *V
	requested bool
}

// Get returns the value for a key, and calls compute if there is none. Concurrent calls for one key compute it once.
// Errors are not cached.
func (c *Cache[K, V]) Get(key K, compute func() (*V, error)) (*V, error) {
	return c.GetInSlot("", key, compute)
}

// GetInSlot is like Get for large values that succeed each other, such as the versions of a file. Of those with the same
// slot, unless that is "", the cache keeps only the newest alive.
func (c *Cache[K, V]) GetInSlot(slot string, key K, compute func() (*V, error)) (*V, error) {
	if c == nil {
		return compute()
	}
	e := c.enter(key)
	defer c.leave(key, e)
	e.computing.Lock()
	defer e.computing.Unlock()
	if v := c.find(e); v != nil {
		return v, nil
	}
	v, err := compute()
	if err != nil {
		return nil, err
	}
	c.store(slot, e, v)
	runtime.AddCleanup(v, c.remove, key)
	return v, nil
}

// enter returns the entry of a key, which exists at least until leave is called.
func (c *Cache[K, V]) enter(key K) *entry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[K]*entry[V]{}
		c.newest = map[string]*entry[V]{}
	}
	e := c.entries[key]
	if e == nil {
		e = &entry[V]{}
		c.entries[key] = e
	}
	e.callers++
	return e
}

// leave undoes enter.
func (c *Cache[K, V]) leave(key K, e *entry[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.callers--
	c.removeLocked(key)
}

// remove deletes the entry of a key, unless it has a value or a caller.
func (c *Cache[K, V]) remove(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(key)
}

func (c *Cache[K, V]) removeLocked(key K) {
	if e := c.entries[key]; e != nil && e.callers == 0 && e.value.Value() == nil {
		delete(c.entries, key)
	}
}

// find returns the value of an entry, or nil.
func (c *Cache[K, V]) find(e *entry[V]) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.requested = true
	return e.value.Value()
}

// store sets the value of an entry, and holds it.
func (c *Cache[K, V]) store(slot string, e *entry[V], v *V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if previous := c.newest[slot]; previous != nil {
		previous.held = nil
	}
	if slot != "" {
		c.newest[slot] = e
	}
	e.value = weak.Make(v)
	e.held = v
	c.extendLocked(slot, e)
}

// extendLocked starts another holdPeriod, after which the value is released unless it has been requested.
func (c *Cache[K, V]) extendLocked(slot string, e *entry[V]) {
	e.requested = false
	time.AfterFunc(holdPeriod, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.requested && e.held != nil {
			c.extendLocked(slot, e)
			return
		}
		e.held = nil
		if c.newest[slot] == e {
			delete(c.newest, slot)
		}
	})
}
