package configcmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/store"
)

// The files of such a directory may be older than the cluster's, so that pushing them would undo changes.
func TestDirectoryThatWasNeverUnpackedIsRefused(t *testing.T) {
	const settings = "drain_grace: 1s\n"
	for text, wantRefusal := range map[string]bool{settings: false, store.WithFileSetID(settings, strings.Repeat("0", 32)): true} {
		path := filepath.Join(t.TempDir(), store.MainFile)
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Mkdir(config.PushedFilesDir(path), 0o700)); err != nil {
			t.Fatal(err)
		}
		base, err := ReadBase(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := base.Check(); (err != nil) != wantRefusal {
			t.Errorf("Check() = %v for %q, want a refusal: %t", err, text, wantRefusal)
		}
	}
}
