package tempfile

import (
	"bytes"
	"io"
	"os"
	"testing"
	"testing/iotest"
)

func TestContentIsReadableOnlyThroughTheFile(t *testing.T) {
	dir := t.TempDir()
	f, err := Create(dir, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("the directory contains %v, %v, want nothing", names, err)
	}
	text := bytes.Repeat([]byte("a secret line\r\n"), 10_000)
	var previous []byte
	for range 2 {
		for _, piece := range [][]byte{text[:5], text[5:21], text[21:]} {
			if _, err := f.Write(piece); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := io.ReadAll(f.Reader()); err != nil || !bytes.Equal(got, text) {
			t.Errorf("read %d bytes, %v, want the %d that were written", len(got), err, len(text))
		}
		if err := iotest.TestReader(io.NewSectionReader(f, 65_530, 100), text[65_530:][:100]); err != nil {
			t.Error(err)
		}
		stored, err := io.ReadAll(io.NewSectionReader(f.f, 0, 1<<20))
		if err != nil || len(stored) != len(text) || bytes.Contains(stored, []byte("secret")) || bytes.Equal(stored, previous) {
			t.Errorf("the disk has %d bytes, %v, want %d bytes of ciphertext under a new key", len(stored), err, len(text))
		}
		if previous, err = stored, f.Reset(); err != nil {
			t.Fatal(err)
		}
	}
}
