package fileutil_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"quorumta/internal/fileutil"
)

func TestCreateOverwritesNothingAndReplaceDoes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := fileutil.CreateSynced(path, []byte("first")); err != nil {
		t.Fatal(err)
	}
	if err := fileutil.CreateSynced(path, []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("Create() of an existing file = %v, want ErrExist", err)
	}
	for _, text := range []string{"a longer third", "short"} {
		if err := fileutil.ReplaceAtomically(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("content after Replace() = %q, %v; want %q", got, err, text)
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode = %v, %v; want 0600", info.Mode(), err)
	}
	if names, err := filepath.Glob(path + "?*"); err != nil || len(names) > 0 {
		t.Errorf("temporary files = %v, %v; want none", names, err)
	}
}
