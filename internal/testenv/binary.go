package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
)

// ModulePath returns the path of this module, which changes when the module is published.
func ModulePath() string {
	type local struct{}
	return strings.TrimSuffix(reflect.TypeFor[local]().PkgPath(), "/internal/testenv")
}

// Binary returns the path of the quorumta binary, as FindOrBuildBinary does. Under -short it skips the test.
func Binary(t testing.TB) string {
	t.Helper()
	SkipIfShort(t, "starts nodes")
	path, err := FindOrBuildBinary(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// FindOrBuildBinary returns the path of the quorumta binary. QUORUMTA_BIN lets many test packages share one.
// By default it is built in dir, which is made accessible to other users.
func FindOrBuildBinary(dir string) (path string, err error) {
	path = os.Getenv("QUORUMTA_BIN")
	if path != "" {
		return path, nil
	}
	path = filepath.Join(dir, "quorumta")
	if out, err := exec.Command("go", "build", TagsFlag(), "-o", path, ModulePath()+"/cmd/quorumta").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build quorumta: %w: %s", err, out)
	}
	return path, os.Chmod(dir, 0o755)
}

// TagsFlag returns the -tags flag for a go command that a test runs. It selects the same zstd
// library as the test binary, so that the command finds Pebble in the build cache.
func TagsFlag() string {
	const tag = "pebblegozstd"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-tags" && strings.Contains(s.Value, tag) {
				return "-tags=" + tag
			}
		}
	}
	return "-tags="
}
