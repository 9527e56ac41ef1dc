package codec

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// maxMillis is the latest time that can be encoded. Message IDs also have 48 bits for the time.
const maxMillis = 1<<48 - 1

// assign stores a decoded value. Encoding must not write, because several goroutines may encode the same event.
func assign[T any](f *Fields, v *T, decoded T) {
	if f.decoding {
		*v = decoded
	}
}

// Uint64 encodes or decodes field n as a varint.
func (f *Fields) Uint64(n protowire.Number, v *uint64) { assign(f, v, f.varint(n, *v)) }

// Uint32 encodes or decodes field n as a varint of at most 32 bits.
func (f *Fields) Uint32(n protowire.Number, v *uint32) {
	x := f.varint(n, uint64(*v))
	if x > math.MaxUint32 {
		f.failMalformed(n, "has a value of more than 32 bits")
		return
	}
	assign(f, v, uint32(x))
}

// Int64 encodes or decodes field n as a two's complement varint.
func (f *Fields) Int64(n protowire.Number, v *int64) { assign(f, v, int64(f.varint(n, uint64(*v)))) }

// Int encodes or decodes field n like Int64.
func (f *Fields) Int(n protowire.Number, v *int) { assign(f, v, int(f.varint(n, uint64(*v)))) }

// Byte encodes or decodes field n as a varint of at most 8 bits.
func (f *Fields) Byte(n protowire.Number, v *byte) { Enum(f, n, v, math.MaxUint8) }

// Bool encodes or decodes field n as the varint 1; false is omitted.
func (f *Fields) Bool(n protowire.Number, v *bool) {
	var x byte
	if *v {
		x = 1
	}
	Enum(f, n, &x, 1)
	assign(f, v, x == 1)
}

// Fixed64 encodes or decodes field n as eight bytes, which suits random numbers.
func (f *Fields) Fixed64(n protowire.Number, v *uint64) {
	if !f.decoding {
		if *v != 0 {
			f.b = protowire.AppendTag(f.b, n, protowire.Fixed64Type)
			f.b = protowire.AppendFixed64(f.b, *v)
		}
		return
	}
	if !f.consumeTag(n, protowire.Fixed64Type) {
		return
	}
	x, size := protowire.ConsumeFixed64(f.b)
	if size < 0 || x == 0 {
		f.failMalformed(n, "is zero or truncated")
		return
	}
	*v = x
	f.b = f.b[size:]
}

// Time encodes or decodes field n as a varint of milliseconds since 1970. The zero time and times up to the
// epoch are omitted. Decoded times are in UTC.
func (f *Fields) Time(n protowire.Number, v *time.Time) {
	ms := uint64(min(max(v.UnixMilli(), 0), maxMillis))
	ms = f.varint(n, ms)
	if !f.decoding || ms == 0 {
		return
	}
	if ms > maxMillis {
		f.failMalformed(n, "has a time that is out of range")
	} else {
		*v = time.UnixMilli(int64(ms)).UTC()
	}
}

// Duration encodes or decodes field n as an Int64 of nanoseconds.
func (f *Fields) Duration(n protowire.Number, v *time.Duration) {
	assign(f, v, time.Duration(f.varint(n, uint64(*v))))
}

// Bytes encodes or decodes field n as a byte slice. A decoded slice shares memory with the input.
func (f *Fields) Bytes(n protowire.Number, v *[]byte) {
	if !f.decoding {
		if len(*v) == 0 {
			return
		}
		f.b = protowire.AppendTag(f.b, n, protowire.BytesType)
		f.b = protowire.AppendVarint(f.b, uint64(len(*v)))
		if f.largeValues != nil && len(*v) >= largeValueBytes {
			f.largeValues = append(f.largeValues, largeValue{len(f.b), *v})
			return
		}
		f.b = append(f.b, *v...)
		return
	}
	if b := f.readBytes(n); b != nil {
		*v = b[:len(b):len(b)]
	}
}

// readBytes decodes a byte field, which must not be empty. It returns nil if the field is absent.
func (f *Fields) readBytes(n protowire.Number) []byte {
	if !f.consumeTag(n, protowire.BytesType) {
		return nil
	}
	b := f.readLengthPrefixed(n)
	if len(b) == 0 {
		f.failMalformed(n, "is empty")
		return nil
	}
	return b
}

// Array encodes or decodes a fixed-length byte array, passed as a slice. An array of zeros is omitted.
func (f *Fields) Array(n protowire.Number, array []byte) {
	if !f.decoding {
		if !allZero(array) {
			f.b = protowire.AppendTag(f.b, n, protowire.BytesType)
			f.b = protowire.AppendBytes(f.b, array)
		}
		return
	}
	v := f.readBytes(n)
	if v == nil {
		return
	}
	if len(v) != len(array) || allZero(v) {
		f.failMalformed(n, fmt.Sprintf("is not %d bytes long, or is all zeros", len(array)))
		return
	}
	copy(array, v)
}

// allZero reports whether every byte of b is zero.
func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// Uint32s encodes or decodes field n as packed varints.
func (f *Fields) Uint32s(n protowire.Number, v *[]uint32) {
	if !f.decoding {
		if len(*v) == 0 {
			return
		}
		start := f.beginField(n)
		for _, x := range *v {
			f.b = protowire.AppendVarint(f.b, uint64(x))
		}
		f.endField(start)
		return
	}
	packed := f.readBytes(n)
	if packed == nil {
		return
	}
	*v = make([]uint32, 0, countVarints(packed))
	rest := f.b
	f.b = packed
	for len(f.b) > 0 && f.err == nil {
		x := f.readVarint(n)
		if x > math.MaxUint32 {
			f.failMalformed(n, "has a value of more than 32 bits")
		}
		*v = append(*v, uint32(x))
	}
	f.b = rest
}

// countVarints counts packed varints. Each one ends with a byte whose high bit is clear.
func countVarints(packed []byte) int {
	n := 0
	for _, c := range packed {
		if c < 0x80 {
			n++
		}
	}
	return n
}

// String encodes or decodes field n as a string, which need not be UTF-8.
func String[T ~string](f *Fields, n protowire.Number, v *T) {
	if !f.decoding {
		if len(*v) != 0 {
			f.b = protowire.AppendTag(f.b, n, protowire.BytesType)
			f.b = protowire.AppendString(f.b, string(*v))
		}
		return
	}
	if b := f.readBytes(n); b != nil {
		*v = T(f.sharedString(b))
	}
}

// Strings encodes or decodes a list of strings or byte slices, including empty ones. Decoding copies them.
func Strings[T ~string | ~[]byte](f *Fields, n protowire.Number, v *[]T) {
	if !f.decoding {
		for _, s := range *v {
			f.b = protowire.AppendTag(f.b, n, protowire.BytesType)
			f.b = protowire.AppendVarint(f.b, uint64(len(s)))
			f.b = append(f.b, s...)
		}
		return
	}
	if count := f.countRepeated(n); count > 0 {
		*v = make([]T, 0, count)
	}
	for f.consumeTag(n, protowire.BytesType) {
		if s := f.readLengthPrefixed(n); f.err == nil {
			*v = append(*v, T(string(s)))
		}
	}
}

// Enum encodes or decodes field n as a varint. Decoding rejects values above limit.
func Enum[T ~uint8](f *Fields, n protowire.Number, v *T, limit T) {
	x := f.varint(n, uint64(*v))
	if f.decoding && x > uint64(limit) {
		f.failMalformed(n, "has an unknown value")
		return
	}
	assign(f, v, T(x))
}

// Message encodes or decodes a nested struct. An empty struct is omitted.
func Message[T any](f *Fields, n protowire.Number, v *T, describe func(*Fields, *T)) {
	if f.decoding {
		if !f.consumeTag(n, protowire.BytesType) {
			return
		}
		body := f.readLengthPrefixed(n)
		if f.err == nil && len(body) == 0 {
			f.failMalformed(n, "is empty")
		}
		f.decodeNested(n, body, func(sub *Fields) { describe(sub, v) })
		return
	}
	before := len(f.b)
	start := f.beginField(n)
	describe(f, v)
	if len(f.b) == start {
		f.b = f.b[:before]
		return
	}
	f.endField(start)
}

// PresentMessage is like Message, but also writes an empty struct, for fields whose presence has meaning. It reports
// whether the field was present.
func (f *Fields) PresentMessage(n protowire.Number, describe func(*Fields)) bool {
	if f.decoding {
		if !f.consumeTag(n, protowire.BytesType) {
			return false
		}
		f.decodeNested(n, f.readLengthPrefixed(n), describe)
		return true
	}
	start := f.beginField(n)
	describe(f)
	f.endField(start)
	return true
}

// List encodes or decodes a list of structs, including empty ones.
func List[T any](f *Fields, n protowire.Number, v *[]T, describe func(*Fields, *T)) {
	if f.decoding {
		if count := f.countRepeated(n); count > 0 {
			*v = make([]T, 0, count)
		}
		for f.consumeTag(n, protowire.BytesType) {
			body := f.readLengthPrefixed(n)
			var zero T
			*v = append(*v, zero)
			element := &(*v)[len(*v)-1]
			f.decodeNested(n, body, func(sub *Fields) { describe(sub, element) })
		}
		return
	}
	for i := range *v {
		start := f.beginField(n)
		describe(f, &(*v)[i])
		f.endField(start)
	}
}

// countRepeated counts the complete length-delimited fields with number n that come next in the input.
func (f *Fields) countRepeated(n protowire.Number) int {
	if f.err != nil {
		return 0
	}
	count := 0
	for rest := f.b; len(rest) > 0; count++ {
		got, kind, tagSize := protowire.ConsumeTag(rest)
		if tagSize < 0 || got != n || kind != protowire.BytesType {
			break
		}
		_, valueSize := protowire.ConsumeBytes(rest[tagSize:])
		if valueSize < 0 {
			break
		}
		rest = rest[tagSize+valueSize:]
	}
	return count
}

// decodeNested decodes the struct in body, the value of field n.
func (f *Fields) decodeNested(n protowire.Number, body []byte, describe func(*Fields)) {
	if f.err != nil {
		return
	}
	rest := f.b
	f.b = body
	describe(f)
	f.checkEnd()
	f.b = rest
	if f.err != nil {
		f.err = fmt.Errorf("%w (inside field %d)", f.err, n)
	}
}
