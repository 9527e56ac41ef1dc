package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/cmd/quorumta/cli"
)

// Root adds API keys, and the node reads them as another user.
func TestAPIKeyFileIsReadableByTheNode(t *testing.T) {
	t.Cleanup(func(mask int) func() { return func() { unix.Umask(mask) } }(unix.Umask(0o022)))
	file := filepath.Join(t.TempDir(), "keys")
	if err := (&apiKeyCmd{Name: "shop", Add: file}).Run(cli.Streams{Out: io.Discard}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("Stat(key file) = %v, %v; want mode 0644", info, err)
	}
}
