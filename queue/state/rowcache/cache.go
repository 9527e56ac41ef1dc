package rowcache

import "sync"

const (
	// defaultGenerationBytes is the default for Cache.MaxGenerationBytes.
	defaultGenerationBytes = 2 << 20
	// rowOverheadBytes is the approximate memory per row in addition to its key and value.
	rowOverheadBytes = 64
)

// Cache is the row cache of one shard. Only the goroutine that applies the log calls BeginEntry; any goroutine may
// call GetCached. The zero value is an empty cache.
type Cache struct {
	// MaxGenerationBytes limits each of the two generations, in bytes; 0 means 2 MiB.
	MaxGenerationBytes int

	// entry is the entry being applied. The goroutine that applies the log owns it.
	entry EntryView

	// mu guards the remaining fields. Only the goroutine that applies the log changes rows and floors, so it
	// reads them without mu.
	mu                sync.RWMutex
	lastIndex         uint64 // index of the last entry; 0 if the cache was cleared
	current, previous map[string][]byte
	currentBytes      int // of young
	floors            map[string]string
	decoded           map[string]decodedRow
}

// decodedRow is the decoded form of the row whose first byte is at first.
type decodedRow struct {
	firstByte *byte
	value     any
}

// BeginEntry starts applying the log entry at index; call End on the result afterward. If cacheContent is true, larger
// rows are cached, because message content will be read.
func (c *Cache) BeginEntry(index uint64, r Reader, w Writer, cacheContent bool) *EntryView {
	if c.current == nil || index != c.lastIndex+1 {
		c.Clear()
	}
	e := &c.entry
	clear(e.written)
	*e = EntryView{cache: c, index: index, r: r, w: w, written: e.written, misses: e.misses, maxRowBytes: maxRowBytes}
	if cacheContent {
		e.maxRowBytes = maxContentBytes
	}
	if e.written == nil {
		e.written = map[string]change{}
	}
	return e
}

// Clear clears the cache. Call it when the state changes other than through BeginEntry.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastIndex = 0
	c.currentBytes = 0
	c.current = map[string][]byte{}
	c.previous = nil
	c.floors = map[string]string{}
	c.decoded = map[string]decodedRow{}
}

// GetCached returns a consistent set of cached rows, with nil for those known not to exist. ok is false on any
// cache miss. The rows must not be modified.
func (c *Cache) GetCached(keys ...[]byte) (rows [][]byte, ok bool) {
	rows = make([][]byte, len(keys))
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i, key := range keys {
		rows[i], ok = c.lookup(key)
		if !ok {
			return nil, false
		}
	}
	return rows, true
}

// SetDecoded caches the decoded form of a row from GetCached, for as long as the row stays cached.
func (c *Cache) SetDecoded(key, row []byte, decoded any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, _ := c.lookup(key); len(row) > 0 && len(now) > 0 && &now[0] == &row[0] {
		c.decoded[string(key)] = decodedRow{&row[0], decoded}
	}
}

// Decoded returns the decoded form that SetDecoded cached for the row, or nil.
func (c *Cache) Decoded(key, row []byte) any {
	c.mu.RLock()
	defer c.mu.RUnlock()
	// Comparing addresses shows that the value was decoded from this very row, not from an earlier version.
	if n, ok := c.decoded[string(key)]; ok && len(row) > 0 && n.firstByte == &row[0] {
		return n.value
	}
	return nil
}

// lookup returns the cached row, or nil if it is known not to exist. It returns false on a cache miss.
func (c *Cache) lookup(key []byte) ([]byte, bool) {
	if row, ok := c.current[string(key)]; ok {
		return row, true
	}
	if row, ok := c.previous[string(key)]; ok {
		return row, true
	}
	floor, ok := c.floors[string(keyPrefix(key))]
	return nil, ok && string(key) >= floor
}

// idLength is the length of the time-ordered suffix of a key. Keys that package state probes for existence end
// in a message ID.
const idLength = 20

// keyPrefix returns the key without its trailing ID.
func keyPrefix(key []byte) []byte { return key[:max(len(key)-idLength, 0)] }

// putLocked caches a row, or evicts it if row is nil.
func (c *Cache) putLocked(key string, row []byte) {
	if before, ok := c.current[key]; ok {
		c.currentBytes -= len(key) + len(before) + rowOverheadBytes
	}
	delete(c.decoded, key)
	if row == nil {
		delete(c.current, key)
		delete(c.previous, key)
		return
	}
	c.current[key] = row
	c.currentBytes += len(key) + len(row) + rowOverheadBytes
}

// rotateLocked drops the older generation if the younger one is full.
func (c *Cache) rotateLocked() {
	if c.currentBytes < c.MaxGenerationBytes || (c.MaxGenerationBytes == 0 && c.currentBytes < defaultGenerationBytes) {
		return
	}
	for key := range c.previous { // the order is irrelevant, because floors only rise
		if _, ok := c.current[key]; !ok {
			c.raiseFloorLocked(key)
			delete(c.decoded, key)
		}
	}
	c.previous = c.current
	c.current = map[string][]byte{}
	c.currentBytes = 0
}

// raiseFloorLocked moves the floor of the key's prefix, if any, above a key that may exist but is not cached.
func (c *Cache) raiseFloorLocked(key string) {
	p := key[:max(len(key)-idLength, 0)]
	if floor, ok := c.floors[p]; ok && key >= floor {
		c.floors[p] = key + "\x00"
	}
}
