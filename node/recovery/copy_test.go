package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"quorumta/cluster/store"
)

// With --skip-unreadable, the node imports the mail of the other database.
func TestMissingDatabaseIsUnreadable(t *testing.T) {
	for _, name := range []string{"log", "state"} {
		dir := t.TempDir()
		s, err := openStore(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Close(), os.RemoveAll(filepath.Join(dir, name)), os.RemoveAll(filepath.Join(dir, "marks"))); err != nil {
			t.Fatal(err)
		}
		c, err := openStoreCopy(dir)
		if err != nil {
			t.Fatalf("without %s, openStoreCopy() = %v", name, err)
		}
		if err := c.read(func(*store.Store) error { return nil }); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without %s, read() = %v, want an error about the missing directory", name, err)
		}
		if err := c.removeAndUnlock(); err != nil {
			t.Error(err)
		}
	}
	if _, err := openStoreCopy(t.TempDir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without any data, openStoreCopy() = %v, want an error", err)
	}
}
