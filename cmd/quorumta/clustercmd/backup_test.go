package clustercmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestBackupNeverReplacesAnEarlierOne(t *testing.T) {
	for name, commit := range map[string]func(partial, to string) error{"commitFile": commitFile, "renameIfAbsent": renameIfAbsent} {
		to := filepath.Join(t.TempDir(), "backup")
		for i, want := range []error{nil, fs.ErrExist} {
			partial := to + ".partial"
			if err := os.WriteFile(partial, []byte{byte(i)}, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := commit(partial, to); !errors.Is(err, want) {
				t.Errorf("%s of backup %d = %v, want %v", name, i, err, want)
			}
			_ = os.Remove(partial)
			if content, err := os.ReadFile(to); err != nil || string(content) != "\x00" {
				t.Errorf("after %s of backup %d, the file has %q, %v; want the first backup", name, i, content, err)
			}
		}
	}
}
