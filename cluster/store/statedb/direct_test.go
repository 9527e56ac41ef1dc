package statedb

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Erased mail must not survive in the padding of a later file.
func TestDirectWritesPadWithZeros(t *testing.T) {
	used := &sync.Pool{New: func() any { return new(bytes.Repeat([]byte("x"), maxStagedBytes)) }}
	for _, size := range []int{pageSize + 100, maxStagedBytes + 100} {
		f, err := os.Create(filepath.Join(t.TempDir(), "bulk"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		values := [][]byte{bytes.Repeat([]byte("a"), size)[10:], bytes.Repeat([]byte("b"), size-50)[20:]}
		at, end := layOutValues(values, 0, true)
		if err := writeDirect(f, values, at, used); err != nil {
			t.Fatal(err)
		}
		want := make([]byte, end)
		for i, v := range values {
			copy(want[at[i]:], v)
		}
		if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("values of about %d bytes: the file does not hold just the values and zeros (error: %v)", size, err)
		}
	}
}
