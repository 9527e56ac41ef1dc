package rowcache

import (
	"bytes"

	"quorumta/queue/state/keys"
)

// Reader and Writer mirror the interfaces of package state.
type (
	Reader interface {
		Get(key []byte) (value []byte, ok bool)
		Scan(lo, hi []byte, f func(key, value []byte) bool)
	}
	Writer interface {
		Set(key, value []byte)
		Insert(key, value []byte)
		Delete(key []byte)
		DeleteRange(lo, hi []byte)
	}
)

const (
	// maxRowBytes is the largest row to cache. maxContentBytes applies instead when content will be read for
	// delivery.
	maxRowBytes     = 2 << 10
	maxContentBytes = 64 << 10
	// floorSearchInterval is the number of store misses between searches for a floor. maxKeysAboveFloor limits
	// such a search.
	floorSearchInterval = 16
	maxKeysAboveFloor   = 256
)

// EntryView reads and writes the state through the cache while one log entry is applied, and sees its own writes.
// The goroutine that applies the log owns it.
type EntryView struct {
	cache *Cache
	index uint64
	r     Reader
	w     Writer
	// maxRowBytes is the size of the largest row to cache.
	maxRowBytes int
	// written holds this entry's changes to the cache, and floors the floors that it found.
	written map[string]change
	floors  []string
	// bypass is set after a range deletion, when only the store is reliable.
	bypass bool
	// misses counts reads of keys that the store did not have.
	misses int
}

// change is a pending update to a cached row.
type change struct {
	// row is the value to cache, or nil to evict it.
	row []byte
	// deleted means that the row no longer exists.
	deleted bool
}

// Get implements state.Reader. The value must not be changed.
func (e *EntryView) Get(key []byte) ([]byte, bool) {
	if e.bypass {
		return e.r.Get(key)
	}
	if c, ok := e.written[string(key)]; ok {
		if c.row != nil || c.deleted {
			return c.row, !c.deleted
		}
		return e.r.Get(key)
	}
	if row, ok := e.cache.lookup(key); ok {
		return row, row != nil
	}
	row, ok := e.r.Get(key)
	if !ok {
		e.recordMiss(key)
	}
	return row, ok
}

// recordMiss counts a store miss, and occasionally checks whether the key can be the floor of its prefix: a
// key above which all rows are cached.
func (e *EntryView) recordMiss(key []byte) {
	p := keyPrefix(key)
	if _, ok := e.cache.floors[string(p)]; ok && isCompletedHistory(key) {
		return // these rows are never cached, so their floor cannot fall
	}
	e.misses++
	if len(p) == 0 || e.misses%floorSearchInterval != 1 {
		return
	}
	scanned := 0
	isFloor := true
	e.r.Scan(key, prefixEnd(p), func(k, _ []byte) bool {
		scanned++
		isFloor = scanned <= maxKeysAboveFloor && e.willBeCached(k)
		return isFloor
	})
	if isFloor {
		e.floors = append(e.floors, string(key))
	}
}

// willBeCached reports whether an existing row will be in the cache after this entry.
func (e *EntryView) willBeCached(key []byte) bool {
	if c, ok := e.written[string(key)]; ok {
		return c.row != nil
	}
	row, _ := e.cache.lookup(key)
	return row != nil
}

// prefixEnd returns the smallest key greater than all keys with prefix p, or nil if there is none.
func prefixEnd(p []byte) []byte {
	hi := bytes.Clone(p)
	for i := len(hi) - 1; i >= 0; i-- {
		hi[i]++
		if hi[i] != 0 {
			return hi[:i+1]
		}
	}
	return nil
}

// Scan implements state.Reader.
func (e *EntryView) Scan(lo, hi []byte, f func(key, value []byte) bool) { e.r.Scan(lo, hi, f) }

// Set implements state.Writer.
func (e *EntryView) Set(key, value []byte) {
	e.w.Set(key, value)
	e.recordWrite(key, value)
}

// Insert implements state.Writer.
func (e *EntryView) Insert(key, value []byte) {
	e.w.Insert(key, value)
	e.recordWrite(key, value)
}

// recordWrite schedules a written row for caching, or else for invalidation.
func (e *EntryView) recordWrite(key, value []byte) {
	if e.isWorthCaching(key, value) {
		e.written[string(key)] = change{row: bytes.Clone(value)}
		return
	}
	// A key that the cache knows nothing about needs no invalidation.
	_, written := e.written[string(key)]
	_, known := e.cache.lookup(key)
	if written || known || len(e.floors) > 0 {
		e.written[string(key)] = change{}
	}
}

// isWorthCaching reports whether a row is cached. The histories of completed messages are rarely read again, and
// would soon outnumber the rows of queued mail.
func (e *EntryView) isWorthCaching(key, value []byte) bool {
	return len(value) > 0 && len(value) <= e.maxRowBytes && !isCompletedHistory(key)
}

// isCompletedHistory reports whether key belongs to the history of a completed message.
func isCompletedHistory(key []byte) bool { return len(key) > 0 && key[0] == keys.Completed }

// Delete implements state.Writer.
func (e *EntryView) Delete(key []byte) {
	e.w.Delete(key)
	// Recording the deletion is cheaper than checking whether the row is cached.
	e.written[string(key)] = change{deleted: true}
}

// DeleteRange implements state.Writer. It is rare, so it invalidates the whole cache.
func (e *EntryView) DeleteRange(lo, hi []byte) {
	e.w.DeleteRange(lo, hi)
	e.bypass = true
}

// End publishes the entry's changes to the cache.
func (e *EntryView) End() {
	s := e.cache
	if e.bypass {
		s.Clear()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastIndex = e.index
	if e.bypass {
		return
	}
	for _, floor := range e.floors {
		s.floors[floor[:len(floor)-idLength]] = floor
	}
	for key, c := range e.written {
		s.putLocked(key, c.row)
		if c.row == nil && !c.deleted {
			s.raiseFloorLocked(key)
		}
	}
	s.rotateLocked()
}
