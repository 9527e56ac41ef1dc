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

// When descriptors run out, storage uses its reserve, and waits once that is empty.
func TestReserveSurvivesDescriptorExhaustion(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENFILE} {
		synctest.Test(t, func(t *testing.T) { useUp(t, cause) })
	}
}

func useUp(t *testing.T, cause error) {
	rejections := 0
	fs := ReserveDescriptors(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if rejections == 0 || op.Kind == errorfs.OpRename {
			return nil
		}
		rejections--
		return &os.PathError{Op: "open", Path: op.Path, Err: cause}
	})), slog.New(slog.DiscardHandler))
	kept := func() int { return len(fs.(reservingFS).reserve.spares) }
	if kept() != reservedDescriptors {
		t.Fatalf("the reserve has %d descriptors, want it full", kept())
	}
	create := func() error {
		f, err := fs.Create("a", vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
		return err
	}
	rejections = 3
	if err := create(); err != nil || kept() != reservedDescriptors-3 {
		t.Errorf("Create after 3 failures = %v with %d in reserve, want success and 3 fewer", err, kept())
	}
	rejections = reservedDescriptors + 50
	start := time.Now()
	if err := create(); err != nil || time.Since(start) == 0 || kept() != 0 {
		t.Errorf("Create beyond the reserve = %v after %v with %d in reserve, want success after a wait and 0", err, time.Since(start), kept())
	}
	time.Sleep(refillInterval)
	if _, err := fs.List(""); err != nil || kept() != reservedDescriptors {
		t.Errorf("List = %v with %d in reserve, want the reserve refilled", err, kept())
	}
	rejections = 1 << 30
	if err := create(); !errors.Is(err, cause) {
		t.Errorf("Create with lasting exhaustion = %v, want the original error", err)
	}
}

// ReuseForWrite recovers if it runs out of descriptors after renaming the file.
func TestReuseForWriteRetriesAfterRename(t *testing.T) {
	dir := t.TempDir()
	refused := false
	fs := ReserveDescriptors(reuses{vfs.Default, func() error {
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
		t.Fatalf("ReuseForWrite = %v with refused = %v, want success after one refusal", err, refused)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// reuses is a file system whose ReuseForWrite renames the file and then fails to open it.
type reuses struct {
	vfs.FS
	reason func() error
}

func (r reuses) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := r.reason(); err != nil {
		return nil, errors.Join(err, os.Rename(from, to))
	}
	return r.FS.ReuseForWrite(from, to, c)
}
