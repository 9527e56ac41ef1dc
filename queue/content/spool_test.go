package content

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// full returns a SpoolPool without memory, so that everything goes to disk.
func full(dir string) *SpoolPool {
	r := NewSpoolPool(dir)
	r.freeMemoryBytes.Store(0)
	return r
}

func add(t *testing.T, f *SpoolFile, text string) {
	t.Helper()
	if err := f.Add([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, f *SpoolFile) string {
	t.Helper()
	b, err := io.ReadAll(f.Reader())
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestContentIsRereadableAndLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	for _, r := range []*SpoolPool{NewSpoolPool(dir), full(dir)} {
		f := r.Create()
		for _, s := range []string{"one ", "two"} {
			add(t, f, s)
		}
		if left, _ := os.ReadDir(dir); len(left) != 0 {
			t.Errorf("a name is left in the directory: %v", left)
		}
		for range 2 {
			if text := read(t, f); text != "one two" {
				t.Errorf("read %q, want \"one two\"", text)
			}
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if err := f.Close(); err != nil {
			t.Errorf("second Close() = %v, want nil", err)
		}
	}
}

// Content overflows from memory to disk, and closing a file frees its memory.
func TestMemoryIsBounded(t *testing.T) {
	r := NewSpoolPool(t.TempDir())
	first, second := r.Create(), r.Create()
	half := strings.Repeat("0123456789", MaxSpoolMemoryBytes/20)
	for _, text := range []string{half, "in memory", half, "on disk"} {
		add(t, first, text)
	}
	add(t, second, half)
	if first.diskFile == nil || second.diskFile == nil || len(first.parts) != 2 {
		t.Errorf("%d parts are in memory, want 2, with the rest of both files on disk", len(first.parts))
	}
	if read(t, first) != half+"in memory"+half+"on disk" || read(t, second) != half {
		t.Error("the content read differs from the content added")
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	third := r.Create()
	add(t, third, half)
	if text := read(t, third); text != half || third.diskFile != nil {
		t.Errorf("read %d bytes, on disk = %v, want the full content from memory", len(text), third.diskFile != nil)
	}
}

func TestAddFailsWithMissingDirectory(t *testing.T) {
	if err := full(filepath.Join(t.TempDir(), "none")).Create().Add([]byte("x")); err == nil {
		t.Error("Add() with a missing directory succeeded, want an error")
	}
}

func TestReusedFileIsEmpty(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "room")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	r := full(dir)
	var files []*SpoolFile
	for range maxIdleSpoolFiles + 1 {
		f := r.Create()
		add(t, f, "a secret")
		files = append(files, f)
	}
	for _, f := range files {
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(dir); err != nil { // so that no new file can be created
		t.Fatal(err)
	}
	for range maxIdleSpoolFiles {
		f := r.Create()
		add(t, f, "x")
		if n, err := f.diskFile.ReadAt(make([]byte, 8), 0); err != io.EOF || n != 1 {
			t.Errorf("the reused file has %d bytes, error %v, want 1 byte", n, err)
		}
		if text := read(t, f); text != "x" {
			t.Errorf("read %q, want \"x\"", text)
		}
	}
	if err := r.Create().Add([]byte("x")); err == nil {
		t.Error("Add() succeeded, so more than maxIdle files were kept")
	}
}
