package compress

import (
	"bytes"
	"runtime"
	"testing"
)

func TestMemoryDoesNotDependOnCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(96))
	text := bytes.Repeat([]byte("a line of a long message\r\n"), 12_000)
	c := NewCompressor()
	for range 100 {
		packed, _ := c.Compress(nil, text)
		if _, err := c.Decompress(packed, len(text)); err != nil {
			t.Fatal(err)
		}
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	runtime.KeepAlive(c)
	if memory.HeapAlloc > 50<<20 {
		t.Errorf("%d MiB are live, want at most 50", memory.HeapAlloc>>20)
	}
}
