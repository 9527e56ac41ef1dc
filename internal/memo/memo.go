// Package memo shares the results of expensive pure functions, such as parsing, among the steps of a configuration
// change.
//
// A key must determine its value completely, so no entry is ever invalidated, and values must not be modified. A cache
// keeps a new value alive only while it is being requested. After that, the value is found for as long as something
// else, such as the running configuration, refers to it.
package memo

import (
	"runtime"
	"strconv"
	"sync"
	"time"
	"weak"
)

// keepAlivePeriod is the minimum time for which a cache keeps a new value alive after the last request. The maximum is
// twice that.
const keepAlivePeriod = 15 * time.Second

// Cache maps keys to the values that are still in use. The zero value is ready to use, and is safe for concurrent use. A
// nil Cache computes every value.
type Cache[K comparable, V any] struct {
	mu      sync.Mutex // guards the rest
	entries map[K]*entry[V]
	// newestBySeries holds the entry that was computed last in each series, while its value is kept alive.
	newestBySeries map[string]*entry[V]
	// largeValues counts the values that GetLarge has computed.
	largeValues int
}

// entry is the state of one key. Cache.mu guards the fields other than computing.
type entry[V any] struct {
	computing sync.Mutex
	// callers counts the calls in progress.
	callers int
	value   weak.Pointer[V]
	// strongRef, unless nil, keeps the value alive. requested is set if it has been used in the current keepAlivePeriod.
	strongRef *V
	requested bool
}

// Get returns the value for a key, and calls compute if there is none. Concurrent calls for one key compute it once.
// Errors are not cached.
func (c *Cache[K, V]) Get(key K, compute func() (*V, error)) (*V, error) {
	return c.GetInSlot("", key, compute)
}

// GetInSlot is like Get for large values that supersede each other, such as the versions of a file. series names such a
// sequence of values, or is "" for none. The cache keeps only the newest value of a series alive.
func (c *Cache[K, V]) GetInSlot(series string, key K, compute func() (*V, error)) (*V, error) {
	return c.get(key, compute, func() string { return series })
}

// maxLargeValues is the number of values from GetLarge that a cache keeps alive.
const maxLargeValues = 8

// GetLarge is like Get for large values that belong to no known series. The cache keeps only the newest few alive, so
// that rapid changes do not accumulate them.
func (c *Cache[K, V]) GetLarge(key K, compute func() (*V, error)) (*V, error) {
	return c.get(key, compute, func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.largeValues++
		return strconv.Itoa(c.largeValues % maxLargeValues)
	})
}

// get returns the value for a key. If it has to compute one, it stores that in the series that chooseSeries returns.
func (c *Cache[K, V]) get(key K, compute func() (*V, error), chooseSeries func() string) (*V, error) {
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
	c.store(chooseSeries(), e, v)
	// Delete the entry once the value has been garbage collected.
	runtime.AddCleanup(v, c.remove, key)
	return v, nil
}

// enter returns the entry of a key, creating it if necessary, and counts the caller so that the entry exists at least
// until leave is called.
func (c *Cache[K, V]) enter(key K) *entry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[K]*entry[V]{}
		c.newestBySeries = map[string]*entry[V]{}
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

// removeLocked is remove for a caller that holds c.mu.
func (c *Cache[K, V]) removeLocked(key K) {
	if e := c.entries[key]; e != nil && e.callers == 0 && e.value.Value() == nil {
		delete(c.entries, key)
	}
}

// find returns the value of an entry, or nil if it has not been computed or has been garbage collected. It marks the
// entry as requested, which extends its keep-alive period.
func (c *Cache[K, V]) find(e *entry[V]) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.requested = true
	return e.value.Value()
}

// store sets the value of an entry and keeps it alive with a strong reference. The previous value of the series, if
// any, is no longer kept alive.
func (c *Cache[K, V]) store(series string, e *entry[V], v *V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if previous := c.newestBySeries[series]; previous != nil {
		previous.strongRef = nil
	}
	if series != "" {
		c.newestBySeries[series] = e
	}
	e.value = weak.Make(v)
	e.strongRef = v
	c.startKeepAliveLocked(series, e)
}

// startKeepAliveLocked starts a timer for one keepAlivePeriod. If the entry is requested during that period, another
// one follows. Otherwise the strong reference is dropped, so that the value can be garbage collected.
func (c *Cache[K, V]) startKeepAliveLocked(series string, e *entry[V]) {
	e.requested = false
	time.AfterFunc(keepAlivePeriod, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.requested && e.strongRef != nil {
			c.startKeepAliveLocked(series, e)
			return
		}
		e.strongRef = nil
		if c.newestBySeries[series] == e {
			delete(c.newestBySeries, series)
		}
	})
}
