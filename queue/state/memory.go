package state

import (
	"fmt"
	"maps"
	"slices"
)

// MemoryRows implements Reader and Writer. It is not safe for concurrent use. The zero value is empty.
type MemoryRows struct {
	rows   map[string][]byte
	sorted []string // the sorted keys; nil after a change
}

// Clone copies the rows.
func (r *MemoryRows) Clone() *MemoryRows { return &MemoryRows{rows: maps.Clone(r.rows)} }

// Get implements Reader.
func (r *MemoryRows) Get(key []byte) ([]byte, bool) {
	v, ok := r.rows[string(key)]
	return slices.Clone(v), ok
}

// Scan implements Reader.
func (r *MemoryRows) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	if r.sorted == nil {
		r.sorted = slices.Sorted(maps.Keys(r.rows))
	}
	from, _ := slices.BinarySearch(r.sorted, string(lo))
	for _, k := range r.sorted[from:] {
		if (hi != nil && k >= string(hi)) || !f([]byte(k), r.rows[k]) {
			return
		}
	}
}

// Set implements Writer.
func (r *MemoryRows) Set(key, value []byte) {
	if r.rows == nil {
		r.rows = map[string][]byte{}
	}
	r.rows[string(key)] = slices.Clone(value)
	r.sorted = nil
}

// Insert implements Writer. It panics if the key exists.
func (r *MemoryRows) Insert(key, value []byte) {
	if _, ok := r.rows[string(key)]; ok {
		panic(fmt.Sprintf("memory: %q is inserted and was there", key))
	}
	r.Set(key, value)
}

// Delete implements Writer.
func (r *MemoryRows) Delete(key []byte) {
	delete(r.rows, string(key))
	r.sorted = nil
}

// DeleteRange implements Writer.
func (r *MemoryRows) DeleteRange(lo, hi []byte) {
	maps.DeleteFunc(r.rows, func(k string, _ []byte) bool { return k >= string(lo) && k < string(hi) })
	r.sorted = nil
}
