package filesystem

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func open(t *testing.T, fs vfs.FS, bytes int64) *Ballast {
	t.Helper()
	b, err := OpenBallast(BallastOptions{FS: fs, Path: "ballast", Bytes: bytes, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func size(fs vfs.FS) int64 {
	info, err := fs.Stat("ballast")
	if err != nil {
		return -1
	}
	return info.Size()
}

func TestBallastHasConfiguredSize(t *testing.T) {
	fs := vfs.NewMem()
	for _, n := range []int64{5<<20 + 7, 3 << 20, 3 << 20} {
		open(t, fs, n)
		if size(fs) != n {
			t.Errorf("the ballast has %d bytes, want %d", size(fs), n)
		}
	}
	open(t, fs, 0)
	if size(fs) != -1 {
		t.Error("the ballast still exists with Bytes set to 0")
	}
}

// On a full disk or quota, the ballast is deleted and the write succeeds. It is recreated once there is space.
func TestFullDiskDeletesAndRecreatesBallast(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		synctest.Test(t, func(t *testing.T) { fillUp(t, cause) })
	}
}

func fillUp(t *testing.T, cause error) {
	mem := vfs.NewMem()
	var armed atomic.Bool
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && op.Kind == errorfs.OpFileWrite && size(mem) >= 0 {
			return cause
		}
		return nil
	}))
	b := open(t, fs, 1<<20)
	f, err := b.FS().Create("wal", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	armed.Store(true)
	if n, err := f.Write([]byte("an outcome")); n != 10 || err != nil {
		t.Errorf("Write = %d, %v, want 10, nil", n, err)
	}
	if size(mem) != -1 || b.DiskFullCount() != 1 {
		t.Errorf("the ballast has size %d and Full() = %d, want it deleted and 1", size(mem), b.DiskFullCount())
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(ballastRefillInterval)
	if !b.IsMissing() || size(mem) != -1 {
		t.Error("the ballast was recreated while the disk was full")
	}
	armed.Store(false)
	time.Sleep(ballastRefillInterval)
	if b.IsMissing() || size(mem) != 1<<20 {
		t.Errorf("with free space the ballast has %d bytes, want 1 MiB and IsMissing() false", size(mem))
	}
}

func TestPartialBallastIsRemoved(t *testing.T) {
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	}))
	open(t, fs, 1<<20)
	if size(fs) != -1 {
		t.Error("a partly written ballast was kept")
	}
	if _, err := fs.Stat("ballast"); err == nil || errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Stat(ballast) = %v, want a not-exist error", err)
	}
}
