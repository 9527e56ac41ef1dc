package compile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"quorumta/config"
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
	if got := CredentialFileWarnings(f); got != nil {
		t.Errorf("CredentialFileWarnings() without files = %q, want nil", got)
	}
	f.API.Keys, f.Web.Passwords = write("keys", "shop\n"), write("people", "lena:$6$x\ntom\nann\n")
	want := []string{
		f.API.Keys + ": line 1: the key hash is missing; run 'quorumta api key shop' to generate a valid line",
		f.Web.Passwords + ": line 2: expected NAME:HASH; generate a hash with openssl passwd -6",
		f.Web.Passwords + ": line 3: expected NAME:HASH; generate a hash with openssl passwd -6",
	}
	if got := CredentialFileWarnings(f); !slices.Equal(got, want) {
		t.Errorf("CredentialFileWarnings() = %q, want %q", got, want)
	}
}
