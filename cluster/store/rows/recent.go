package rows

import (
	"slices"
	"sort"
)

// recent keeps the newest values by reference, of those that are read again soon: mail
// is delivered a moment after it came. It is not safe for concurrent use.
type recent struct {
	most   int64 // bytes
	bytes  int64
	values []placed // in the order in which they lie
}

// placed is a value and where it begins.
type placed struct {
	file   uint64
	offset uint32
	value  []byte
}

// add keeps a value that lies behind all others, and lets the oldest go.
func (r *recent) add(p placed) {
	r.values = append(r.values, p)
	r.bytes += int64(len(p.value))
	for r.bytes > r.most {
		r.bytes -= int64(len(r.values[0].value))
		r.values[0] = placed{} // what follows in the array must not keep it alive
		r.values = r.values[1:]
	}
}

// find is the place of the last value that begins at ref or before it, in the same file.
func (r *recent) find(ref Ref) (int, bool) {
	file, offset := FileOf(ref), offsetOf(ref)
	behind := sort.Search(len(r.values), func(i int) bool {
		p := r.values[i]
		return p.file > file || p.file == file && p.offset > offset
	})
	return behind - 1, behind > 0 && r.values[behind-1].file == file
}

// forget lets a whole value go, if it is kept.
func (r *recent) forget(ref Ref) {
	if i, ok := r.find(ref); ok && r.values[i].offset == offsetOf(ref) {
		r.bytes -= int64(len(r.values[i].value))
		r.values = slices.Delete(r.values, i, i+1)
	}
}

// get is the value, or the piece of one, if it is kept.
func (r *recent) get(ref Ref) ([]byte, bool) {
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
