package filesystem

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestNoMoreFiles: the storage gets its file when others have used up all, and waits where the
// reserve is not enough.
func TestNoMoreFiles(t *testing.T) {
	for _, why := range []error{syscall.EMFILE, syscall.ENFILE} {
		synctest.Test(t, func(t *testing.T) { useUp(t, why) })
	}
}

func useUp(t *testing.T, why error) {
	refusals := 0
	fs := Reserve(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if refusals == 0 || op.Kind == errorfs.OpRename {
			return nil
		}
		refusals--
		return &os.PathError{Op: "open", Path: op.Path, Err: why}
	})), slog.New(slog.DiscardHandler))
	kept := func() int { return len(fs.(reservingFS).reserve.kept) }
	if kept() != reserved {
		t.Fatalf("%d files are kept", kept())
	}
	create := func() error {
		f, err := fs.Create("a", vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
		return err
	}
	refusals = 3
	if err := create(); err != nil || kept() != reserved-3 {
		t.Errorf("a file: %v, and %d are kept", err, kept())
	}
	refusals = reserved + 50
	began := time.Now()
	if err := create(); err != nil || time.Since(began) == 0 || kept() != 0 {
		t.Errorf("one that has to wait: %v after %v, and %d are kept", err, time.Since(began), kept())
	}
	time.Sleep(refillInterval)
	if _, err := fs.List(""); err != nil || kept() != reserved {
		t.Errorf("%v, and %d files are kept when there are some again", err, kept())
	}
	refusals = 1 << 30
	if err := create(); !errors.Is(err, why) {
		t.Errorf("when there are none for long: %v", err)
	}
}

// TestReusedFileWaits: it has got its new name when no file can be opened.
func TestReusedFileWaits(t *testing.T) {
	dir := t.TempDir()
	refused := false
	fs := Reserve(reuses{vfs.Default, func() error {
		if refused {
			return nil
		}
		refused = true
		return syscall.EMFILE
	}}, slog.New(slog.DiscardHandler))
	from, to := fs.PathJoin(dir, "old"), fs.PathJoin(dir, "new")
	if err := os.WriteFile(from, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := fs.ReuseForWrite(from, to, vfs.WriteCategoryUnspecified)
	if err != nil || !refused {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// reuses renames a file, and fails to open it.
type reuses struct {
	vfs.FS
	why func() error
}

func (r reuses) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := r.why(); err != nil {
		return nil, errors.Join(err, os.Rename(from, to))
	}
	return r.FS.ReuseForWrite(from, to, c)
}
