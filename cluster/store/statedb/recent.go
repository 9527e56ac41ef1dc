package statedb

import (
	"slices"
	"sort"
)

// valueCache caches the newest values by location, since mail is usually delivered right after it arrives. It is
// not safe for concurrent use.
type valueCache struct {
	limit  int64 // bytes
	bytes  int64
	values []locatedValue // ordered by file and offset
}

// locatedValue is a value with its location.
type locatedValue struct {
	file   uint64
	offset uint32
	value  []byte
}

// add caches a value located after all others, and evicts the oldest beyond the limit.
func (r *valueCache) add(p locatedValue) {
	r.values = append(r.values, p)
	r.bytes += int64(len(p.value))
	for r.bytes > r.limit {
		r.bytes -= int64(len(r.values[0].value))
		r.values[0] = locatedValue{} // let the garbage collector free the value
		r.values = r.values[1:]
	}
}

// find returns the index of the last cached value that starts at or before ref in the same file.
func (r *valueCache) find(ref Ref) (int, bool) {
	file := FileOf(ref)
	offset := offsetOf(ref)
	after := sort.Search(len(r.values), func(i int) bool {
		p := r.values[i]
		return p.file > file || (p.file == file && p.offset > offset)
	})
	return after - 1, after > 0 && r.values[after-1].file == file
}

// evict removes the value that starts at ref, if it is cached.
func (r *valueCache) evict(ref Ref) {
	if i, ok := r.find(ref); ok && r.values[i].offset == offsetOf(ref) {
		r.bytes -= int64(len(r.values[i].value))
		r.values = slices.Delete(r.values, i, i+1)
	}
}

// get returns the bytes that ref refers to, if they lie within a cached value.
func (r *valueCache) get(ref Ref) ([]byte, bool) {
	i, ok := r.find(ref)
	if !ok {
		return nil, false
	}
	p := r.values[i]
	from := int(offsetOf(ref) - p.offset)
	to := from + int(lengthOf(ref))
	if to > len(p.value) {
		return nil, false
	}
	return p.value[from:to:to], true
}
