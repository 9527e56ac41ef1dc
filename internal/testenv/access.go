package testenv

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// MakeAccessible gives other users access to a temporary directory of the test. It changes permissions
// only below the system's temporary directory, and applies RequireAccessible to the rest of the path.
func MakeAccessible(t testing.TB, dir string) {
	t.Helper()
	roots := []string{filepath.Clean(os.TempDir())}
	if root := os.Getenv("GOTMPDIR"); root != "" { // T.TempDir prefers it
		roots = append(roots, filepath.Clean(root))
	}
	var own []string
	root := filepath.Clean(dir)
	for ; !slices.Contains(roots, root); root = filepath.Dir(root) {
		if root == filepath.Dir(root) {
			t.Fatal(dir + " is not a temporary directory")
		}
		own = append(own, root)
	}
	RequireAccessible(t, root)
	for _, d := range own {
		info, err := os.Stat(d)
		if err == nil && info.Mode().Perm()&0o005 != 0o005 {
			err = os.Chmod(d, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// RequireAccessible ends the test, as SkipMissing does, if other users cannot enter dir. It changes nothing.
func RequireAccessible(t testing.TB, dir string) {
	t.Helper()
	for d := dir; d != filepath.Dir(d); d = filepath.Dir(d) {
		info, err := os.Stat(d)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm()&0o001 == 0 {
			SkipMissing(t, "other users cannot enter "+d+"; move TMPDIR and QUORUMTA_BIN out of it")
		}
	}
}
