package rows

import (
	"bytes"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// changeOverhead is about what a change takes beside its key and value, in bytes.
	changeOverhead = 96
	// mostChanges bounds the memory of changes without that of the entries of which they
	// have pieces, in bytes: to write more at once would take too long.
	mostChanges = 4 << 20
)

// Changes are what has become of a state's rows while its Pebble was not told: the last
// word on each. A row that is new to the Pebble and goes again is never written. Changes
// are used by one goroutine at a time; the zero value is empty and ready.
type Changes struct {
	last map[string]*change // by key, without what comes before the name
	size int
	data int // bytes of entries' data that pieces keep in memory
	// spent are where those entries are kept whose last piece has gone, since Release.
	spent []Ref
}

type change struct {
	row   []byte // the value, or what refers to it; nil: there is no such row any more
	data  *Data  // of which the value is a piece; nil: of none
	fresh bool   // the Pebble has no such row
}

// Data are those of an entry, which values are made of.
type Data struct {
	Bytes []byte
	// At is where they are kept; zeros if they are not.
	At     Ref
	pieces int // that are in Changes
}

// Set sets a row. fresh: the state has none of that key. A long value is not copied if it
// is a piece of d, which may be nil.
func (c *Changes) Set(key, value []byte, fresh bool, d *Data) {
	n := change{fresh: fresh}
	inside := false
	if d != nil && len(value) >= leastLarge {
		_, inside = offsetIn(d.Bytes, value)
	}
	if inside {
		n.row, n.data = value, d
	} else {
		n.row = append(make([]byte, 0, len(value)), value...) // never nil
	}
	c.put(key, n)
}

// Delete deletes a row.
func (c *Changes) Delete(key []byte) { c.put(key, change{}) }

func (c *Changes) put(key []byte, n change) {
	if old := c.last[string(key)]; old != nil {
		c.replace(string(key), old, &n)
		return
	}
	c.add(string(key), new(n)) // so n itself stays on the stack
}

// add has a change of a row that has not changed.
func (c *Changes) add(key string, n *change) {
	if c.last == nil {
		c.last = map[string]*change{}
	}
	c.last[key] = n
	c.size += changeOverhead + len(key)
	c.count(n, 1)
}

// replace has a later change in place of one.
func (c *Changes) replace(key string, old, n *change) {
	c.count(old, -1)
	if d := old.data; d != nil && d.pieces == 0 && d != n.data {
		c.spent = append(c.spent, d.At)
	}
	if old.fresh && n.row == nil {
		delete(c.last, key)
		c.size -= changeOverhead + len(key)
		return
	}
	n.fresh = old.fresh
	*old = *n
	c.count(old, 1)
}

// count adds the value of a change, 1, or takes it away, -1. A piece keeps all of its entry.
func (c *Changes) count(n *change, sign int) {
	if n.data == nil {
		c.size += sign * len(n.row)
		return
	}
	before := n.data.pieces
	n.data.pieces += sign
	if before == 0 || n.data.pieces == 0 {
		c.data += sign * len(n.data.Bytes)
	}
}

// Get is a row that was changed, nil if it was deleted. It reports whether it was changed.
func (c *Changes) Get(key []byte) (row []byte, changed bool) {
	if n := c.last[string(key)]; n != nil {
		return n.row, true
	}
	return nil, false
}

// Size is about the memory that is taken, in bytes, but for entries' data.
func (c *Changes) Size() int { return c.size }

// Full reports whether it is time to write them.
func (c *Changes) Full() bool { return c.size > mostChanges }

// Release has the files forget entries whose pieces have all gone: their mail has left.
func (c *Changes) Release(f *Files) {
	f.forget(c.spent)
	c.spent = c.spent[:0]
}

// Shed lets go of entries when they take more than room bytes: their pieces refer to the
// files from then on. The older ones go, until half of the room is free. Most pieces go by
// themselves before, and nobody needs their checksums.
func (c *Changes) Shed(r *Rows, room int64) {
	if int64(c.data) <= room {
		return
	}
	var pieces []*change
	for _, n := range c.last {
		if n.data != nil {
			pieces = append(pieces, n)
		}
	}
	slices.SortFunc(pieces, func(a, b *change) int { return bytes.Compare(a.data.At[:], b.data.At[:]) })
	for _, n := range pieces {
		if int64(c.data) <= room/2 {
			return
		}
		c.count(n, -1)
		n.row, n.data = bytes.Clone(r.row(n.row, n.data)), nil
		c.count(n, 1)
	}
}

// Append adds what has become of rows since then, and empties it.
func (c *Changes) Append(later *Changes) {
	if len(c.last) == 0 {
		*c, *later = *later, *c
		return
	}
	c.spent, later.spent = append(c.spent, later.spent...), nil
	for _, n := range later.last { // each entry counts here or there
		later.count(n, -1)
	}
	for key, n := range later.last {
		if old := c.last[key]; old != nil {
			c.replace(key, old, n)
		} else {
			c.add(key, n)
		}
	}
	later.Clear()
}

// Clear empties the changes.
func (c *Changes) Clear() {
	clear(c.last)
	c.size, c.data = 0, 0
}

// Write puts the changes into a batch of the shard, and what they refer to into refs.
func (c *Changes) Write(r *Rows, b *pebble.Batch, shard uint16, refs *References) error {
	for _, key := range slices.Sorted(maps.Keys(c.last)) { // Pebble finds their places faster
		name := []byte(key)
		n := c.last[key]
		var err error
		if n.row == nil {
			err = b.Delete(Name(shard, Shared, name), nil)
		} else {
			err = b.Set(Name(shard, Shared, name), refs.Row(r, name, n.row, n.data), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
