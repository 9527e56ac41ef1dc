package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/encryption"
)

func TestNewKeyAppendsOnlyToKeyFiles(t *testing.T) {
	var out bytes.Buffer
	file := filepath.Join(t.TempDir(), "keys")
	for want := 1; want <= 2; want++ {
		if err := (&newKeyCmd{File: file}).Run(cli.Streams{Out: &out}); err != nil {
			t.Fatal(err)
		}
		ring, err := encryption.KeySource{File: file}.Load(t.Context())
		if err != nil || len(ring.IDs()) != want || !strings.Contains(out.String(), ring.Newest().ID().String()) {
			t.Fatalf("the file has the keys %v, %v, want %d with the printed one last: %s", ring.IDs(), err, want, &out)
		}
	}
	const config = "node: n1\n"
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	err := (&newKeyCmd{File: file}).Run(cli.Streams{Out: &out})
	if text, _ := os.ReadFile(file); err == nil || string(text) != config {
		t.Errorf("adding a key to another kind of file = %v and leaves %q, want an error and no change", err, text)
	}
}
