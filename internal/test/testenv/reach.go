package testenv

import (
	"os"
	"path/filepath"
	"testing"
)

// Reach lets other users reach a folder of the test: those above it that keep them out are the
// test's own.
func Reach(t testing.TB, dir string) {
	t.Helper()
	for d := dir; len(d) > 1; d = filepath.Dir(d) {
		info, err := os.Stat(d)
		if err == nil && info.Mode().Perm()&0o005 != 0o005 {
			err = os.Chmod(d, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
