package dkim

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestStore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	now := time.Unix(1000, 0)
	var errs []string
	bad := errors.New("bad text")
	reads := 0
	s := NewKeyFileCache(func(text []byte) (string, error) {
		reads++
		if string(text) == "bad" {
			return "", bad
		}
		return string(text), nil
	}, func() time.Time { return now }, func(path string, err error) {
		if !errors.Is(err, bad) && !errors.Is(err, errInsecureKeyFile) {
			t.Error(err)
		}
		errs = append(errs, path)
	})
	write := func(text string, mode os.FileMode) {
		t.Helper()
		if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		// Give each write a distinct modification time.
		if err := os.Chtimes(path, now, now.Add(time.Duration(len(errs)+reads)*time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want string, failure error) {
		t.Helper()
		got, err := s.Get(path)
		if got != want || !errors.Is(err, failure) || (err == nil) != (failure == nil) {
			t.Fatalf("Get() = %q, %v; want %q, %v", got, err, want, failure)
		}
	}
	expect("", fs.ErrNotExist)
	write("one", 0o644)
	expect("", errInsecureKeyFile)
	write("bad", 0o600)
	expect("", bad)
	write("one", 0o600)
	expect("one", nil)
	before := reads
	write("two!", 0o600)
	expect("one", nil) // checked too recently
	now = now.Add(keyFileCheckInterval)
	expect("two!", nil)
	now = now.Add(keyFileCheckInterval)
	expect("two!", nil)
	if reads != before+1 {
		t.Errorf("the file was parsed %d times after one change, want 1", reads-before)
	}
	if len(errs) > 0 {
		t.Errorf("errors were reported for %v, want none", errs)
	}
	write("bad", 0o600)
	now = now.Add(keyFileCheckInterval)
	expect("two!", nil) // the last good value stays in use
	now = now.Add(keyFileCheckInterval)
	write("three", 0o644)
	expect("two!", nil)
	if len(errs) != 2 {
		t.Errorf("%d errors were reported, want 2", len(errs))
	}
	write("three", 0o600)
	now = now.Add(keyFileCheckInterval)
	expect("three", nil)
	now = now.Add(keyFileCheckInterval)
	_ = os.Remove(path)
	expect("", fs.ErrNotExist)
}
