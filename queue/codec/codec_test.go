package codec

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"pgregory.net/rapid"
)

type colour uint8

type inner struct {
	Name  string
	Empty bool
}

// everything has a field of every supported type.
type everything struct {
	U64    uint64
	U32    uint32
	I64    int64
	Int    int
	Byte   byte
	Bool   bool
	Fixed  uint64
	At     time.Time
	Took   time.Duration
	Raw    []byte
	Array  [4]byte
	List   []uint32
	Text   string
	Texts  []string
	Colour colour
	Inner  inner
	Inners []inner
	Always inner
}

func describeInner(f *Fields, v *inner) {
	String(f, 1, &v.Name)
	f.Bool(2, &v.Empty)
}

func describe(f *Fields, v *everything) {
	describeOptional(f, v)
	if !f.PresentMessage(18, func(sub *Fields) { describeInner(sub, &v.Always) }) {
		f.Fail(errors.New("field 18 is missing"))
	}
}

func describeOptional(f *Fields, v *everything) {
	f.Uint64(1, &v.U64)
	f.Uint32(2, &v.U32)
	f.Int64(3, &v.I64)
	f.Int(4, &v.Int)
	f.Byte(5, &v.Byte)
	f.Bool(6, &v.Bool)
	f.Fixed64(7, &v.Fixed)
	f.Time(8, &v.At)
	f.Duration(9, &v.Took)
	f.Bytes(10, &v.Raw)
	f.Array(11, v.Array[:])
	f.Uint32s(12, &v.List)
	String(f, 13, &v.Text)
	Strings(f, 14, &v.Texts)
	Enum(f, 15, &v.Colour, 3)
	Message(f, 16, &v.Inner, describeInner)
	List(f, 17, &v.Inners, describeInner)
}

func random(t *rapid.T) everything {
	inners := rapid.Custom(func(t *rapid.T) inner {
		return inner{rapid.String().Draw(t, "name"), rapid.Bool().Draw(t, "empty")}
	})
	v := everything{
		U64: rapid.Uint64().Draw(t, "u64"), U32: rapid.Uint32().Draw(t, "u32"),
		I64: rapid.Int64().Draw(t, "i64"), Int: rapid.Int().Draw(t, "int"),
		Byte: rapid.Byte().Draw(t, "byte"), Bool: rapid.Bool().Draw(t, "bool"),
		Fixed: rapid.Uint64().Draw(t, "fixed"), Took: time.Duration(rapid.Int64().Draw(t, "took")),
		Text: rapid.String().Draw(t, "text"), Colour: colour(rapid.IntRange(0, 3).Draw(t, "colour")),
		Inner: inners.Draw(t, "inner"), Always: inners.Draw(t, "always"),
	}
	if ms := rapid.Int64Range(0, maxMillis).Draw(t, "at"); ms > 0 {
		v.At = time.UnixMilli(ms).UTC()
	}
	copy(v.Array[:], rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "array"))
	// An empty list comes back as nil.
	v.Raw = append(v.Raw, rapid.SliceOf(rapid.Byte()).Draw(t, "raw")...)
	v.List = append(v.List, rapid.SliceOf(rapid.Uint32()).Draw(t, "list")...)
	v.Texts = append(v.Texts, rapid.SliceOf(rapid.String()).Draw(t, "texts")...)
	v.Inners = append(v.Inners, rapid.SliceOf(inners).Draw(t, "inners")...)
	return v
}

func TestValuesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := random(t)
		b := Append([]byte("before"), &v, describe)
		var got everything
		if err := Decode(b[len("before"):], &got, describe); err != nil || !reflect.DeepEqual(got, v) {
			t.Fatalf("round trip: error %v\n got %+v\nwant %+v", err, got, v)
		}
	})
}

// Any input that decodes is the only encoding of its value.
func TestEncodingIsCanonical(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := random(t)
		b := Append(nil, &v, describe)
		at := rapid.IntRange(0, len(b)-1).Draw(t, "at")
		switch rapid.IntRange(0, 3).Draw(t, "damage") {
		case 0:
			b = b[:at]
		case 1:
			b[at] = rapid.Byte().Draw(t, "byte")
		case 2:
			b = append(b[:at:at], b[at+1:]...)
		case 3:
			b = append(b[:at:at], append([]byte{rapid.Byte().Draw(t, "byte")}, b[at:]...)...)
		}
		checkCanonical(t, b)
	})
}

func checkCanonical(t interface{ Fatalf(string, ...any) }, b []byte) {
	var v everything
	if Decode(b, &v, describe) != nil {
		return
	}
	if again := Append(nil, &v, describe); !bytes.Equal(again, b) {
		t.Fatalf("%x is read as %+v, which is written as %x", b, v, again)
	}
}

// tree has long values at every depth.
type tree struct {
	Raw   []byte
	Trees []tree
	More  []byte
}

func describeTree(f *Fields, v *tree) {
	f.Bytes(1, &v.Raw)
	List(f, 2, &v.Trees, describeTree)
	f.Bytes(3, &v.More)
}

// Long values are encoded exactly like short ones, into a buffer without spare capacity.
func TestLongValuesAreWrittenAsShortOnes(t *testing.T) {
	raw := rapid.Custom(func(t *rapid.T) []byte {
		length := rapid.SampledFrom([]int{0, 1, largeValueBytes - 1, largeValueBytes, 1 << 14, 1 << 18}).Draw(t, "length")
		return bytes.Repeat([]byte{byte(length)}, length)
	})
	var grow func(t *rapid.T, depth int) tree
	grow = func(t *rapid.T, depth int) tree {
		v := tree{Raw: raw.Draw(t, "raw"), More: raw.Draw(t, "more")}
		for range rapid.IntRange(0, depth).Draw(t, "trees") {
			v.Trees = append(v.Trees, grow(t, depth-1))
		}
		return v
	}
	rapid.Check(t, func(t *rapid.T) {
		v := grow(t, 3)
		got := Encode(&v, 10, describeTree)
		if !bytes.Equal(got, Append(nil, &v, describeTree)) {
			t.Fatal("Encode() and Append() produce different bytes")
		}
		if len(v.Raw) >= largeValueBytes && cap(got) > len(got) {
			t.Fatalf("Encode() returned %d bytes with capacity %d, want no spare capacity", len(got), cap(got))
		}
	})
}

func TestErrorsNameTheField(t *testing.T) {
	var v everything
	err := Decode([]byte{0x82, 0x01, 2, 0x18, 1}, &v, describe)
	if want := "malformed queue data: field 3 is unknown, repeated or out of order (inside field 16)"; err == nil ||
		err.Error() != want || !errors.Is(err, ErrMalformed) {
		t.Errorf("Decode() = %v, want %q", err, want)
	}
	if err := Decode(nil, &v, describe); err == nil || err.Error() != "field 18 is missing" {
		t.Errorf("Decode(nil) = %v, want \"field 18 is missing\"", err)
	}
}

// Input that is not the encoding of any value is rejected with a reason.
func TestMalformedInputIsRejected(t *testing.T) {
	tag := func(n protowire.Number, kind protowire.Type) []byte { return protowire.AppendTag(nil, n, kind) }
	number := func(n protowire.Number, x uint64) []byte {
		return protowire.AppendVarint(tag(n, protowire.VarintType), x)
	}
	bytesOf := func(n protowire.Number, b ...byte) []byte {
		return protowire.AppendBytes(tag(n, protowire.BytesType), b)
	}
	for _, c := range []struct {
		b        []byte
		wantText string
	}{
		{number(2, 1<<32), "field 2 has a value of more than 32 bits"},
		{number(5, 256), "field 5 has an unknown value"},
		{number(6, 2), "field 6 has an unknown value"},
		{number(1, 0), "field 1 must not be zero"},
		{number(8, maxMillis+1), "field 8 has a time that is out of range"},
		{number(15, 4), "field 15 has an unknown value"},
		{bytesOf(10), "field 10 is empty"},
		{bytesOf(11, 1, 2, 3), "field 11 is not 4 bytes"},
		{bytesOf(11, 0, 0, 0, 0), "field 11 is not 4 bytes long, or is all zeros"},
		{bytesOf(12, protowire.AppendVarint(nil, 1<<32)...), "field 12 has a value of more than 32 bits"},
		{bytesOf(12, 0x80), "field 12 contains an invalid number"},
		{bytesOf(16), "field 16 is empty"},
		{bytesOf(1, 1), "field 1 has the wrong type"},
		{append(tag(10, protowire.BytesType), 5, 1), "field 10 is truncated"},
		{append(tag(7, protowire.Fixed64Type), make([]byte, 8)...), "field 7 is zero or truncated"},
		{append(tag(1, protowire.VarintType), 0x81, 0x00), "field 1 contains an invalid number"},
		{[]byte{0xff}, "a field tag is corrupt"},
	} {
		var v everything
		err := Decode(c.b, &v, describeOptional)
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), c.wantText) {
			t.Errorf("Decode(%x) = %v, want %q", c.b, err, c.wantText)
		}
	}
}

// A function that describes a type's fields can peek at the next field to choose what to read.
func TestNextPeeksAtFieldNumber(t *testing.T) {
	choose := func(f *Fields, v *inner) {
		hasName := v.Name != ""
		if f.IsDecoding() {
			hasName = f.NextNumber() == 1
		}
		if hasName {
			String(f, 1, &v.Name)
			return
		}
		f.Bool(2, &v.Empty)
	}
	for _, want := range []inner{{Name: "x"}, {Empty: true}, {}} {
		var got inner
		if err := Decode(Append(nil, &want, choose), &got, choose); err != nil || got != want {
			t.Errorf("Decode() = %+v, %v, want %+v", got, err, want)
		}
	}
	var got inner
	if err := Decode([]byte{0xff}, &got, choose); !errors.Is(err, ErrMalformed) {
		t.Errorf("Decode() of a corrupt tag = %v, want ErrMalformed", err)
	}
}

func FuzzDecode(f *testing.F) {
	v := everything{
		1, 2, 3, 4, 5, true, 7, time.UnixMilli(8), 9, []byte("10"), [4]byte{11}, []uint32{12, 300}, "13",
		[]string{"14", ""}, 3, inner{Name: "16"}, []inner{{}, {"17", true}}, inner{},
	}
	f.Add(Append(nil, &v, describe))
	f.Fuzz(func(t *testing.T, b []byte) { checkCanonical(t, b) })
}
