package filesystem

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// On a full disk, Pebble retries a flush about once a second instead of in a tight loop.
func TestFlushOnFullDiskBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		full := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") && time.Since(start) < 10*time.Second {
				return syscall.ENOSPC
			}
			return nil
		})
		b, err := OpenBallast(BallastOptions{FS: errorfs.Wrap(vfs.NewMem(), full), Path: "ballast", Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		db, err := pebble.Open("db", &pebble.Options{FS: b.FS(), Logger: quiet{}})
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Set([]byte("key"), []byte("value"), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if err := db.Flush(); err != nil {
			t.Fatal(err)
		}
		if n := b.DiskFullCount(); n < 5 || n > 20 {
			t.Errorf("the flush found the disk full %d times in 10 s, want 5 to 20", n)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// After EnableWaiting, writes block on a full disk until there is space or StopWaiting is called. Tables and snapshot data
// fail instead, because their writers retry.
func TestWritesWaitForFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full.Load() && op.Kind == errorfs.OpFileWrite {
				return syscall.ENOSPC
			}
			return nil
		}))
		b := open(t, fs, 0)
		files := map[string]vfs.File{}
		for _, name := range []string{"1.log", "MANIFEST-2", "3.blob", "4.sst", "5.data"} {
			f, err := b.FS().Create(name, vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			files[name] = f
		}
		write := func(name string) (elapsed time.Duration, err error) {
			start := time.Now()
			_, err = files[name].Write([]byte("x"))
			return time.Since(start), err
		}
		full.Store(true)
		if elapsed, err := write("1.log"); err == nil || elapsed != 0 {
			t.Errorf("a write before Wait took %v and returned %v, want an immediate error", elapsed, err)
		}
		b.EnableWaiting()
		for name := range files {
			full.Store(true)
			time.AfterFunc(time.Hour, func() { full.Store(false) })
			elapsed, err := write(name)
			if waits := elapsed >= time.Hour; waits == writerRetries(name) || waits != (err == nil) {
				t.Errorf("writing %s took %v and returned %v, want a wait and success unless its writer retries", name, elapsed, err)
			}
			time.Sleep(2 * time.Hour)
		}
		full.Store(true)
		time.AfterFunc(time.Minute, b.StopWaiting)
		if elapsed, err := write("1.log"); !errors.Is(err, syscall.ENOSPC) || elapsed != time.Minute {
			t.Errorf("with Hurry after a minute, the write took %v and returned %v, want 1m and ENOSPC", elapsed, err)
		}
	})
}

// A waiting write succeeds if space is freed just before StopWaiting.
func TestHurryRetriesWaitingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, vfs.NewMem(), 0)
		b.EnableWaiting()
		var freed atomic.Bool
		time.AfterFunc(spaceRetryInterval/2, func() { freed.Store(true); b.StopWaiting() })
		err := retryWhileFull(b, func() error {
			if !freed.Load() {
				return syscall.ENOSPC
			}
			return nil
		})
		if err != nil {
			t.Errorf("the write returned %v although there was space", err)
		}
	})
}
