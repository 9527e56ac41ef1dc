package testenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReachChangesOnlyTemporaryDirectories(t *testing.T) {
	home := filepath.Join(t.TempDir(), "home")
	tmp := filepath.Join(home, "tmp")
	own := filepath.Join(tmp, "test", "001")
	if err := os.MkdirAll(own, 0o700); err != nil {
		t.Fatal(err)
	}
	MakeAccessible(t, filepath.Dir(home))
	t.Setenv("CI", "")
	t.Setenv("TMPDIR", tmp)
	chmod := func(dir string, mode os.FileMode) {
		t.Helper()
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
	}
	wantMode := func(dir string, want os.FileMode) {
		t.Helper()
		if info, err := os.Stat(dir); err != nil {
			t.Error(err)
		} else if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has mode %o, want %o", dir, got, want)
		}
	}
	reach := func(t testing.TB) { MakeAccessible(t, own) }

	chmod(tmp, 0o711)
	if o := outcomeOf(t, reach); !strings.Contains(o.skipped, home+";") {
		t.Errorf("in a private home directory: skip message = %q, want it to name that directory", o.skipped)
	}
	wantMode(home, 0o700)

	chmod(home, 0o711)
	if o := outcomeOf(t, reach); o.skipped+o.failed != "" {
		t.Errorf("Reach() skipped with %q or failed with %q, want neither", o.skipped, o.failed)
	}
	wantMode(home, 0o711)
	wantMode(tmp, 0o711)
	wantMode(filepath.Dir(own), 0o755)
	wantMode(own, 0o755)
}
