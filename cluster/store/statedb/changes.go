package statedb

import (
	"bytes"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// changeOverhead is the approximate memory per change, in bytes, excluding key and value.
	changeOverhead = 96
	// maxChangeBytes limits the size of buffered changes, excluding the entry data that they share. Writing
	// more at once would take too long.
	maxChangeBytes = 4 << 20
)

// Changes buffers the latest change to each row that has not been written to Pebble yet. A row that is
// inserted and deleted again within the buffer is never written. Changes is not safe for concurrent use, and
// the zero value is ready to use.
type Changes struct {
	byKey          map[string]*change // by key, without the shard and kind prefix
	size           int
	entryDataBytes int // bytes of entry data kept alive by values that are slices of it
	// released locates the entries whose last slice was replaced or deleted since EvictUnused.
	released []Ref
}

type change struct {
	row   []byte     // the value or a reference to it; nil for a deletion
	data  *EntryData // the entry of which row is a slice, or nil
	isNew bool       // the row does not exist in Pebble
}

// EntryData is the data of a log entry, of which values may be slices.
type EntryData struct {
	Bytes []byte
	// Ref is its location in a bulk file, or zero if it has none.
	Ref        Ref
	sliceCount int // number of its slices in Changes
}

// newChange returns the change that Set buffers.
func newChange(value []byte, isNew bool, d *EntryData) change {
	n := change{isNew: isNew}
	inside := false
	if d != nil && len(value) >= minReferencedBytes {
		_, inside = offsetIn(d.Bytes, value)
	}
	if inside {
		n.row = value
		n.data = d
	} else {
		n.row = append(make([]byte, 0, len(value)), value...) // never nil
	}
	return n
}

// put buffers a change, replacing any earlier one for the key.
func (c *Changes) put(key []byte, n change) {
	if old := c.byKey[string(key)]; old != nil {
		c.replace(string(key), old, &n)
		return
	}
	c.add(string(key), new(n)) // so n itself stays on the stack
}

// add buffers a change for a key that has none.
func (c *Changes) add(key string, n *change) {
	if c.byKey == nil {
		c.byKey = map[string]*change{}
	}
	c.byKey[key] = n
	c.size += changeOverhead + len(key)
	c.account(n, 1)
}

// replace overwrites the change old with next. Deleting a row that does not exist in Pebble yet removes the change
// entirely.
func (c *Changes) replace(key string, old, next *change) {
	c.account(old, -1)
	if d := old.data; d != nil && d.sliceCount == 0 && d != next.data {
		c.released = append(c.released, d.Ref)
	}
	if old.isNew && next.row == nil {
		delete(c.byKey, key)
		c.size -= changeOverhead + len(key)
		return
	}
	next.isNew = old.isNew
	*old = *next
	c.account(old, 1)
}

// account adds (sign 1) or subtracts (sign -1) a change's value in the memory totals. A value that is a slice of a log
// entry keeps the whole entry in memory, so the entry counts once while any of its slices exists.
func (c *Changes) account(n *change, sign int) {
	if n.data == nil {
		c.size += sign * len(n.row)
		return
	}
	before := n.data.sliceCount
	n.data.sliceCount += sign
	if before == 0 || n.data.sliceCount == 0 {
		c.entryDataBytes += sign * len(n.data.Bytes)
	}
}

// Get returns the buffered row for key, which is nil for a deletion, and whether there is one.
func (c *Changes) Get(key []byte) (row []byte, changed bool) {
	if n := c.byKey[string(key)]; n != nil {
		return n.row, true
	}
	return nil, false
}

// Size returns the approximate memory used, in bytes, excluding entry data.
func (c *Changes) Size() int { return c.size }

// Full reports whether the changes should be written now.
func (c *Changes) Full() bool { return c.size > maxChangeBytes }

// EvictUnused evicts from f's cache the entries that no buffered value uses anymore, because their mail has been
// delivered.
func (c *Changes) EvictUnused(f *BulkFiles) {
	f.evict(c.released)
	c.released = c.released[:0]
}

// FreeEntryData frees entry data once it exceeds budget bytes. Starting with the oldest, it replaces slices with bulk
// file references until half of budget is free. This is deferred because most slices are deleted first and never
// need a checksum.
func (c *Changes) FreeEntryData(r *DB, budget int64) {
	if int64(c.entryDataBytes) <= budget {
		return
	}
	var pieces []*change
	for _, n := range c.byKey {
		if n.data != nil {
			pieces = append(pieces, n)
		}
	}
	slices.SortFunc(pieces, func(a, b *change) int { return bytes.Compare(a.data.Ref[:], b.data.Ref[:]) })
	for _, n := range pieces {
		if int64(c.entryDataBytes) <= budget/2 {
			return
		}
		c.account(n, -1)
		n.row = bytes.Clone(r.rowFor(n.row, n.data))
		n.data = nil
		c.account(n, 1)
	}
}

// Append merges later into c and empties later.
func (c *Changes) Append(later *Changes) {
	if len(c.byKey) == 0 && len(later.byKey) > 0 {
		*c, *later = *later, *c
		return
	}
	c.released = append(c.released, later.released...)
	later.released = nil
	for _, n := range later.byKey { // each entry is accounted in only one of the two
		later.account(n, -1)
	}
	for key, n := range later.byKey {
		if old := c.byKey[key]; old != nil {
			c.replace(key, old, n)
		} else {
			c.add(key, n)
		}
	}
	later.Clear()
}

// Clear discards all changes.
func (c *Changes) Clear() {
	clear(c.byKey)
	c.size = 0
	c.entryDataBytes = 0
}

// Write adds the changes to a batch for the shard, and records their bulk file references in refs.
func (c *Changes) Write(r *DB, b *pebble.Batch, shard uint16, refs *References) error {
	for _, key := range slices.Sorted(maps.Keys(c.byKey)) { // Pebble inserts sorted keys faster
		name := []byte(key)
		n := c.byKey[key]
		var err error
		if n.row == nil {
			err = b.Delete(Key(shard, KindReplicated, name), nil)
		} else {
			err = b.Set(Key(shard, KindReplicated, name), refs.Row(r, name, n.row, n.data), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
