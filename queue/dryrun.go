package queue

import (
	"bytes"
	"slices"

	"quorumta/queue/state"
)

// dryRunRows is a copy-on-write view of a state. It implements state.Reader and state.Writer, and is not safe for
// concurrent use.
type dryRunRows struct {
	base    state.Reader
	written state.MemoryRows
	// hidden lists the keys of base that were deleted or overwritten.
	hidden []keyRange
}

// keyRange is the keys in [lo, hi).
type keyRange struct{ lo, hi []byte }

// newDryRunRows returns rows that start as those of base, which must not change.
func newDryRunRows(base state.Reader) *dryRunRows { return &dryRunRows{base: base} }

// Get implements state.Reader.
func (r *dryRunRows) Get(key []byte) ([]byte, bool) {
	if r.hides(key) {
		return r.written.Get(key)
	}
	return r.base.Get(key)
}

// Scan implements state.Reader. It merges the rows that the dry run has written with the stored rows that they do not hide,
// in key order.
func (r *dryRunRows) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	more := true
	visit := func(key, value []byte) bool {
		more = more && f(key, value)
		return more
	}
	from := lo
	r.base.Scan(lo, hi, func(key, value []byte) bool {
		if r.hides(key) {
			return true
		}
		r.written.Scan(from, key, visit)
		from = bytes.Clone(key)
		return visit(key, value)
	})
	r.written.Scan(from, hi, visit)
}

// Set implements state.Writer.
func (r *dryRunRows) Set(key, value []byte) {
	r.Delete(key)
	r.written.Set(key, value)
}

// Insert implements state.Writer.
func (r *dryRunRows) Insert(key, value []byte) { r.Set(key, value) }

// Delete implements state.Writer.
func (r *dryRunRows) Delete(key []byte) { r.DeleteRange(key, append(bytes.Clone(key), 0)) }

// DeleteRange implements state.Writer.
func (r *dryRunRows) DeleteRange(lo, hi []byte) {
	r.hidden = append(r.hidden, keyRange{bytes.Clone(lo), bytes.Clone(hi)})
	r.written.DeleteRange(lo, hi)
}

// hides reports whether the row of base with the key is obsolete.
func (r *dryRunRows) hides(key []byte) bool {
	return slices.ContainsFunc(r.hidden, func(h keyRange) bool {
		return bytes.Compare(h.lo, key) <= 0 && bytes.Compare(key, h.hi) < 0
	})
}
