package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func encoded(t testing.TB, h Header, values ...int) []byte {
	t.Helper()
	var b bytes.Buffer
	w, size := NewWriter(&b, h), NewSizer(h)
	for i, n := range values {
		key := fmt.Appendf(nil, "%08d", i)
		size.Add(len(key), n)
		if err := w.WritePair(key, make([]byte, n)); err != nil {
			t.Fatal(err)
		}
	}
	n, err := w.Close()
	if err != nil || n != int64(b.Len()) || n != size.Total() {
		t.Fatalf("wrote %d bytes, but Close returned %d and Sizer %d (%v)", b.Len(), n, size.Total(), err)
	}
	return b.Bytes()
}

func TestStreamIsReadAsWritten(t *testing.T) {
	want := Header{Cluster: "c1", Shard: 7, StateID: [16]byte{1}, Applied: 12, Term: 3, Chain: [32]byte{2}}
	for _, values := range [][]int{nil, {0}, {1, 127, 128, 300 << 10}, {targetFrameBytes, targetFrameBytes, 1}, make([]int, 40_000)} {
		r := NewReader(bytes.NewReader(encoded(t, want, values...)))
		h, err := r.Header()
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, h); d != "" {
			t.Error(d)
		}
		var got []int
		err = r.ReadPairs(func(key, value []byte) error {
			got = append(got, len(value))
			return nil
		})
		if err != nil || !cmp.Equal(values, got) {
			t.Errorf("Body returned %d pairs (want %d), wrong lengths or an error: %v", len(got), len(values), err)
		}
	}
}

// Any changed byte or changed length is detected.
func TestEveryByteIsChecked(t *testing.T) {
	valid := encoded(t, Header{Cluster: "c1"}, 3, 0, 200)
	for i := range valid {
		b := bytes.Clone(valid)
		b[i] ^= 0x10
		if err := verify(b); !errors.Is(err, ErrInvalidStream) {
			t.Errorf("verify with byte %d changed = %v, want ErrBad", i, err)
		}
		if err := verify(valid[:i]); !errors.Is(err, ErrInvalidStream) {
			t.Errorf("verify of the first %d bytes = %v, want ErrBad", i, err)
		}
	}
	if err := verify(append(bytes.Clone(valid), 0)); !errors.Is(err, ErrInvalidStream) {
		t.Errorf("verify with an extra byte = %v, want ErrBad", err)
	}
	if err := verify(valid); err != nil {
		t.Error(err)
	}
}

func TestKeysMustAscend(t *testing.T) {
	var b bytes.Buffer
	w := NewWriter(&b, Header{})
	for _, key := range []string{"a", "a"} {
		if err := w.WritePair([]byte(key), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := verify(b.Bytes()); !errors.Is(err, ErrInvalidStream) {
		t.Errorf("verify with a repeated key = %v, want ErrBad", err)
	}
}

func TestWriterRejectsOversizedPair(t *testing.T) {
	w := NewWriter(&bytes.Buffer{}, Header{})
	if err := w.WritePair([]byte("k"), make([]byte, maxFrameBytes)); err == nil {
		t.Error("Pair accepted an oversized value")
	}
	if _, err := w.Close(); err == nil {
		t.Error("Close succeeded after a failed Pair")
	}
}

func verify(b []byte) error {
	r := NewReader(bytes.NewReader(b))
	if _, err := r.Header(); err != nil {
		return err
	}
	return r.Verify()
}

func FuzzReader(f *testing.F) {
	small := encoded(f, Header{Cluster: "c"}, 1, 2)
	f.Add(small)
	f.Add(append(bytes.Clone(small[:len(small)-48]), 0xff, 0xff, 0xff, 0xff))
	f.Add(append(appendChecksum(small[:fixedHeaderSize+1]), 0, 0, 0, 2))
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := verify(b); err != nil && !errors.Is(err, ErrInvalidStream) {
			t.Fatal(err)
		}
		// Also parse b as a frame whose checksum happens to match.
		r := NewReader(nil)
		if err := r.parseFrame(b, func(_, _ []byte) error { return nil }); err != nil && !errors.Is(err, ErrInvalidStream) {
			t.Fatal(err)
		}
	})
}
