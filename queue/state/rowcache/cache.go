package rowcache

import "sync"

const (
	// defaultGenerationBytes is the default for Rows.Most.
	defaultGenerationBytes = 2 << 20
	// overhead is the approximate memory per row in addition to its key and value.
	overhead = 64
)

// Rows is the row cache of one shard. Only the goroutine that applies the log calls Entry; any goroutine may
// call Recall. The zero value is an empty cache.
type Rows struct {
	// Most limits each of the two generations, in bytes; 0 means 2 MiB.
	Most int

	// entry is the entry being applied. The goroutine that applies the log owns it.
	entry Entry

	// mu guards the remaining fields. Only the goroutine that applies the log changes rows and floors, so it
	// reads them without mu.
	mu                sync.RWMutex
	last              uint64 // index of the last entry; 0 if the cache was cleared
	current, previous map[string][]byte
	size              int // of young
	floors            map[string]string
	decoded           map[string]decodedRow
}

// decodedRow is the decoded form of the row whose first byte is at first.
type decodedRow struct {
	first *byte
	value any
}

// Entry starts applying the log entry at index; call End on the result afterward. If contents is true, larger
// rows are cached, because message content will be read.
func (c *Rows) Entry(index uint64, r Reader, w Writer, contents bool) *Entry {
	if c.current == nil || index != c.last+1 {
		c.Clear()
	}
	e := &c.entry
	clear(e.written)
	*e = Entry{rows: c, index: index, r: r, w: w, written: e.written, misses: e.misses, longest: maxRowBytes}
	if contents {
		e.longest = maxContentBytes
	}
	if e.written == nil {
		e.written = map[string]change{}
	}
	return e
}

// Clear clears the cache. Call it when the state changes other than through Entry.
func (c *Rows) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = 0
	c.size = 0
	c.current = map[string][]byte{}
	c.previous = nil
	c.floors = map[string]string{}
	c.decoded = map[string]decodedRow{}
}

// Recall returns a consistent set of cached rows, with nil for those known not to exist. ok is false on any
// cache miss. The rows must not be modified.
func (c *Rows) Recall(keys ...[]byte) (rows [][]byte, ok bool) {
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

// Note caches the decoded form of a row from Recall, for as long as the row stays cached.
func (c *Rows) Note(key, row []byte, decoded any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, _ := c.lookup(key); len(row) > 0 && len(now) > 0 && &now[0] == &row[0] {
		c.decoded[string(key)] = decodedRow{&row[0], decoded}
	}
}

// Noted returns the decoded form that Note cached for the row, or nil.
func (c *Rows) Noted(key, row []byte) any {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if n, ok := c.decoded[string(key)]; ok && len(row) > 0 && n.first == &row[0] {
		return n.value
	}
	return nil
}

// lookup returns the cached row, or nil if it is known not to exist. It returns false on a cache miss.
func (c *Rows) lookup(key []byte) ([]byte, bool) {
	if row, ok := c.current[string(key)]; ok {
		return row, true
	}
	if row, ok := c.previous[string(key)]; ok {
		return row, true
	}
	floor, ok := c.floors[string(prefix(key))]
	return nil, ok && string(key) >= floor
}

// idLength is the length of the time-ordered suffix of a key. Keys that package state probes for existence end
// in a message ID.
const idLength = 20

// prefix returns the key without its trailing ID.
func prefix(key []byte) []byte { return key[:max(len(key)-idLength, 0)] }

// putLocked caches a row, or evicts it if row is nil.
func (c *Rows) putLocked(key string, row []byte) {
	if before, ok := c.current[key]; ok {
		c.size -= len(key) + len(before) + overhead
	}
	delete(c.decoded, key)
	if row == nil {
		delete(c.current, key)
		delete(c.previous, key)
		return
	}
	c.current[key] = row
	c.size += len(key) + len(row) + overhead
}

// rotateLocked drops the older generation if the younger one is full.
func (c *Rows) rotateLocked() {
	if c.size < c.Most || (c.Most == 0 && c.size < defaultGenerationBytes) {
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
	c.size = 0
}

// raiseFloorLocked moves the floor of the key's prefix, if any, above a key that may exist but is not cached.
func (c *Rows) raiseFloorLocked(key string) {
	p := key[:max(len(key)-idLength, 0)]
	if floor, ok := c.floors[p]; ok && key >= floor {
		c.floors[p] = key + "\x00"
	}
}
