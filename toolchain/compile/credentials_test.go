package compile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestInvalidCredentialLinesAreReported(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	f := &config.File{}
	if got := KeyFileWarnings(f); got != nil {
		t.Errorf("KeyFileWarnings() without files = %q, want nil", got)
	}
	f.API.Keys = write("keys", "shop\n")
	want := []string{
		f.API.Keys + ": line 1: the key hash is missing; run 'quorumta api key shop' to generate a valid line",
	}
	if got := strict.Lines(KeyFileWarnings(f)); !slices.Equal(got, want) {
		t.Errorf("KeyFileWarnings() = %q, want %q", got, want)
	}
}
