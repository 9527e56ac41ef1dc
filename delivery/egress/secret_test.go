package egress

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReadSecretStripsBOM(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for _, text := range []string{"\uFEFFsesame\r\n", "\xff\xfes\x00e\x00s\x00a\x00m\x00e\x00\r\x00\n\x00", "sesame"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if secret, err := ReadSecret(path); err != nil || secret != "sesame" {
			t.Errorf("ReadSecret() of %q = %q, %v, want sesame", text, secret, err)
		}
	}
}
