package index

import (
	"encoding/binary"
	"iter"
	"math/bits"
)

// bitmap is a bitmap of the message numbers in a segment.
type bitmap []uint64

// newBitmap returns an empty set with room for the given number of messages.
func newBitmap(messages int) bitmap { return make(bitmap, (messages+63)/64) }

// add adds message number n, ignoring numbers that are out of range.
func (s bitmap) add(n uint16) {
	if int(n/64) < len(s) { // a corrupt row can hold any number
		s[n/64] |= 1 << (n % 64)
	}
}

// union adds the members of other to s.
func (s bitmap) union(other bitmap) {
	for i := range min(len(s), len(other)) {
		s[i] |= other[i]
	}
}

// intersect removes the members of s that are not in other.
func (s bitmap) intersect(other bitmap) {
	for i := range s {
		if i < len(other) {
			s[i] &= other[i]
		} else {
			s[i] = 0
		}
	}
}

// count returns the number of members.
func (s bitmap) count() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// all iterates over the members in ascending order.
func (s bitmap) all() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(uint16(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// encode returns the bitmap as little-endian words.
func (s bitmap) encode() []byte {
	b := make([]byte, 0, 8*len(s))
	for _, word := range s {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return b
}

// decodeBitmap is the inverse of bitmap.encode.
func decodeBitmap(b []byte) bitmap {
	s := make(bitmap, len(b)/8)
	for i := range s {
		s[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return s
}
