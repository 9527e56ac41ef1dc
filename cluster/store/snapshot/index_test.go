package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
)

// An index finds the pairs of a stream in whichever frame they are.
func TestIndexFindsPairs(t *testing.T) {
	for _, values := range [][]int{nil, {0}, {targetFrameBytes, targetFrameBytes, 1}, make([]int, 40_000), {1, targetFrameBytes, 9, 9}} {
		b := encoded(t, Header{Cluster: "c1", Shard: 7}, values...)
		x, err := NewIndex(bytes.NewReader(b), int64(len(b)))
		if err != nil || x.Shard != 7 {
			t.Fatalf("NewIndex = %+v, %v, want an index of shard 7", x, err)
		}
		for i, want := range values {
			if i > 3 && i%977 != 0 {
				continue
			}
			if v, ok := x.Get(fmt.Appendf(nil, "%08d", i)); !ok || len(v) != want {
				t.Fatalf("Get of pair %d of %d returned %d bytes, %v, want its value", i, len(values), len(v), ok)
			}
		}
		for _, missing := range []string{"", "0", "000000001", "z"} {
			if v, ok := x.Get([]byte(missing)); ok {
				t.Errorf("Get(%q) = %q, want no value", missing, v)
			}
		}
		n := 0
		x.Scan([]byte("00000001"), []byte("00039990"), func(key, _ []byte) bool {
			n++
			return string(key) == fmt.Sprintf("%08d", n)
		})
		if want := max(0, min(len(values)-1, 39989)); n != want {
			t.Errorf("%d pairs in the range, want %d", n, want)
		}
	}
}

// NewIndex rejects a truncated stream, and Get panics on a damaged frame.
func TestIndexDetectsTruncationAndDamage(t *testing.T) {
	valid := encoded(t, Header{Cluster: "c1"}, 3, 0, 200)
	for i := range valid {
		if _, err := NewIndex(bytes.NewReader(valid[:i]), int64(i)); !errors.Is(err, ErrInvalidStream) {
			t.Errorf("NewIndex of the first %d bytes = %v, want ErrBad", i, err)
		}
	}
	bad := bytes.Clone(valid)
	bad[len(bad)-100] ^= 1
	x, err := NewIndex(bytes.NewReader(bad), int64(len(bad)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err, ok := recover().(error); !ok || !errors.Is(err, ErrInvalidStream) {
			t.Errorf("Get panicked with %v, want ErrBad", err)
		}
	}()
	x.Get([]byte("00000001"))
	t.Error("Get returned data from a damaged frame")
}
