package codec

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed is wrapped by decoding errors: the input is not a canonical encoding.
var ErrMalformed = errors.New("malformed queue data")

// Fields encodes or decodes a struct, field by field. Its methods must be called in ascending order of field
// numbers. When decoding, the variable of an absent field stays zero, and nothing more is read after the first
// error.
type Fields struct {
	// b is the output so far, or the remaining input.
	b        []byte
	decoding bool
	err      error
	// input is the whole input. b always extends to the same capacity, which gives its offset. text is a copy of
	// the input starting at offset from, which the decoded strings share.
	input      []byte
	text       string
	textOffset int
	// largeValues lists the large values that Encode inserts at the end. If it is nil, all values are written to b.
	largeValues []largeValue
}

// largeValue is a large value to insert before b[at].
type largeValue struct {
	offset int
	value  []byte
}

// stringChunkBytes is how much input is converted to a string at a time: about the size of an envelope.
const stringChunkBytes = 512

// largeValueBytes is the size from which Encode stores a value as a separate piece.
const largeValueBytes = 1 << 10

// maxRetainedBytes is the largest buffer that Clear keeps for reuse.
const maxRetainedBytes = 64 << 10

// Append appends the encoding of v to b.
func Append[T any](b []byte, v *T, describe func(*Fields, *T)) []byte {
	f := Fields{b: b}
	describe(&f, v)
	return f.b
}

// Encode returns the encoding of v in an exactly sized slice, copying large Bytes fields only once. sizeHint
// estimates the size of everything else.
func Encode[T any](v *T, sizeHint int, describe func(*Fields, *T)) []byte {
	f := Fields{b: make([]byte, 0, sizeHint), largeValues: []largeValue{}}
	describe(&f, v)
	all := make([][]byte, 0, 2*len(f.largeValues)+1)
	from := 0
	for _, p := range f.largeValues {
		all = append(all, f.b[from:p.offset], p.value)
		from = p.offset
	}
	return bytes.Join(append(all, f.b[from:]), nil)
}

// Decode decodes all of b into v, which must be zero. Only Bytes fields share memory with b. Errors wrap
// ErrMalformed or the error passed to Fail.
func Decode[T any](b []byte, v *T, describe func(*Fields, *T)) error {
	f := Fields{b: b, input: b, decoding: true}
	describe(&f, v)
	f.checkEnd()
	return f.err
}

// EncodeWith appends the encoding of v to f's reusable buffer and returns it. The result is valid until Clear. A zero
// Fields can be used for EncodeWith or for DecodeWith, but not for both.
func EncodeWith[T any](f *Fields, v *T, describe func(*Fields, *T)) []byte {
	start := len(f.b)
	describe(f, v)
	return f.b[start:len(f.b):len(f.b)]
}

// Clear resets the buffer of EncodeWith for reuse, or releases it if it is large.
func (f *Fields) Clear() {
	if cap(f.b) > maxRetainedBytes {
		f.b = nil
	}
	f.b = f.b[:0]
}

// DecodeWith is Decode with a reusable Fields, which avoids an allocation.
func DecodeWith[T any](f *Fields, b []byte, v *T, describe func(*Fields, *T)) error {
	*f = Fields{b: b, input: b, decoding: true}
	describe(f, v)
	f.checkEnd()
	return f.err
}

// IsDecoding reports whether f is decoding rather than encoding.
func (f *Fields) IsDecoding() bool { return f.decoding }

// NextNumber returns the number of the next field in the input, or 0 at the end.
func (f *Fields) NextNumber() protowire.Number {
	if f.err != nil || len(f.b) == 0 {
		return 0
	}
	n, _, size := protowire.ConsumeTag(f.b)
	if size < 0 {
		return 0
	}
	return n
}

// Fail stops decoding with an error. Only the first error is kept.
func (f *Fields) Fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

// failMalformed stops decoding with an ErrMalformed about field n.
func (f *Fields) failMalformed(n protowire.Number, problem string) {
	f.Fail(fmt.Errorf("%w: field %d %s", ErrMalformed, n, problem))
}

// checkEnd fails decoding if any input is left.
func (f *Fields) checkEnd() {
	if f.err != nil || len(f.b) == 0 {
		return
	}
	if n := f.NextNumber(); n != 0 {
		f.failMalformed(n, "is unknown, repeated or out of order")
		return
	}
	f.Fail(fmt.Errorf("%w: a field tag is corrupt", ErrMalformed))
}

// consumeTag consumes the tag of field n and returns true if that field comes next.
func (f *Fields) consumeTag(n protowire.Number, want protowire.Type) bool {
	// Most fields are absent, which the first byte of the next tag shows: it has the low four bits of the number.
	if len(f.b) == 0 || protowire.Number(f.b[0]>>3)&15 != n&15 || f.err != nil {
		return false
	}
	if n < 16 && f.b[0] == byte(protowire.EncodeTag(n, want)) {
		f.b = f.b[1:]
		return true
	}
	got, kind, size := protowire.ConsumeTag(f.b)
	if size < 0 || got != n {
		return false
	}
	if size != protowire.SizeTag(n) || kind != want {
		f.failMalformed(n, "has the wrong type")
		return false
	}
	f.b = f.b[size:]
	return true
}

// varint encodes or decodes a number and returns it. Zero is omitted.
func (f *Fields) varint(n protowire.Number, v uint64) uint64 {
	if !f.decoding {
		if v != 0 {
			f.b = protowire.AppendTag(f.b, n, protowire.VarintType)
			f.b = protowire.AppendVarint(f.b, v)
		}
		return v
	}
	if !f.consumeTag(n, protowire.VarintType) {
		return 0
	}
	v = f.readVarint(n)
	if v == 0 {
		f.failMalformed(n, "must not be zero")
	}
	return v
}

// readVarint consumes a varint, which must have its shortest form.
func (f *Fields) readVarint(n protowire.Number) uint64 {
	if b := f.b; len(b) > 0 && b[0] < 0x80 {
		f.b = b[1:]
		return uint64(b[0])
	}
	v, size := protowire.ConsumeVarint(f.b)
	if size < 0 || size != protowire.SizeVarint(v) {
		f.failMalformed(n, "contains an invalid number")
		return 0
	}
	f.b = f.b[size:]
	return v
}

// readLengthPrefixed consumes the length and bytes of a field whose tag has been consumed. It checks the
// length against the input and does not allocate.
func (f *Fields) readLengthPrefixed(n protowire.Number) []byte {
	size := f.readVarint(n)
	if f.err != nil {
		return nil
	}
	if size > uint64(len(f.b)) {
		f.failMalformed(n, "is truncated")
		return nil
	}
	v := f.b[:size]
	f.b = f.b[size:]
	return v
}

// sharedString converts a slice of the input to a string that shares one allocation with its neighbors.
func (f *Fields) sharedString(part []byte) string {
	at := cap(f.input) - cap(part)
	end := at + len(part)
	if at < f.textOffset || end > f.textOffset+len(f.text) {
		f.textOffset = at
		f.text = string(f.input[at:max(end, min(at+stringChunkBytes, len(f.input)))])
	}
	return f.text[at-f.textOffset : end-f.textOffset]
}

// beginField starts a field of unknown length and returns the offset of its value for endField. It reserves one
// byte for the length, which is usually enough.
func (f *Fields) beginField(n protowire.Number) int {
	f.b = protowire.AppendTag(f.b, n, protowire.BytesType)
	f.b = append(f.b, 0)
	return len(f.b)
}

// endField completes the field that beginField started by writing its length before the value at start. beginField
// reserved one byte, so the value is shifted if the length needs more.
func (f *Fields) endField(start int) {
	var length [10]byte
	size := len(f.b) - start
	// Large values are not in f.b, because Encode inserts them at the end, but those in this field count toward its
	// length.
	largeBytes := 0
	firstLarge := len(f.largeValues)
	for ; firstLarge > 0 && f.largeValues[firstLarge-1].offset > start; firstLarge-- {
		largeBytes += len(f.largeValues[firstLarge-1].value)
	}
	prefix := protowire.AppendVarint(length[:0], uint64(size+largeBytes))
	f.b[start-1] = prefix[0]
	rest := prefix[1:]
	if len(rest) == 0 {
		return
	}
	for i := firstLarge; i < len(f.largeValues); i++ {
		f.largeValues[i].offset += len(rest)
	}
	f.b = append(f.b, rest...)
	copy(f.b[start+len(rest):], f.b[start:start+size])
	copy(f.b[start:], rest)
}
