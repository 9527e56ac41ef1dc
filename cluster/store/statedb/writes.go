package statedb

// Writes lists changes in order, without an index. An update rarely reads what it has written, so its changes
// can go straight into the state's map instead of through one of their own. The zero value is ready to use.
type Writes struct {
	list []write
	keys []byte // all keys, concatenated
	size int
}

type write struct {
	change
	keyEnd int
}

// Set records a call of Changes.Set.
func (w *Writes) Set(key, value []byte, isNew bool, d *EntryData) {
	w.add(key, newChange(value, isNew, d))
}

// Delete records a call of Changes.Delete.
func (w *Writes) Delete(key []byte) { w.add(key, change{}) }

// add appends a change for key, and adds the memory that it uses to w.size. A row that is a slice of a log entry is not
// counted.
func (w *Writes) add(key []byte, n change) {
	w.keys = append(w.keys, key...)
	w.list = append(w.list, write{n, len(w.keys)})
	w.size += changeOverhead + len(key)
	if n.data == nil {
		w.size += len(n.row)
	}
}

// Size returns the approximate memory used, in bytes, excluding entry data.
func (w *Writes) Size() int { return w.size }

// MoveTo applies the changes to c, and empties w for reuse.
func (w *Writes) MoveTo(c *Changes) {
	start := 0
	for _, n := range w.list {
		c.put(w.keys[start:n.keyEnd], n.change)
		start = n.keyEnd
	}
	clear(w.list)
	*w = Writes{list: w.list[:0], keys: w.keys[:0]}
}
