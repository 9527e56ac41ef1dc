package sim

import (
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/filesystem"
)

// stalls unblocks the simulated disks when virtual time stalls.
var stalls StallResolver

// writeUnderLock stalls virtual time: it waits for a lock that is held during a write to a faulty disk.
func writeUnderLock(t *testing.T, fault func(*Disk), writer, waiter sync.Locker) {
	disk := stalls.NewDisk()
	ballast, err := filesystem.OpenBallast(filesystem.BallastOptions{FS: disk, Path: "ballast", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ballast.EnableWaiting()
	f, err := ballast.FS().Create("file", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	fault(disk)
	writer.Lock()
	go func() {
		defer writer.Unlock()
		if _, err := f.Write([]byte("x")); err != nil || f.Sync() != nil {
			t.Errorf("the write or its sync failed: %v", err)
		}
	}()
	waiter.Lock()
	defer waiter.Unlock()
	time.Sleep(time.Second)
}

// A stall that a disk causes ends when the disk is unblocked. A deadlock fails, even while a disk is hung.
func TestStallsAreResolvedOrFail(t *testing.T) {
	var store sync.RWMutex // unlike a Mutex, it may be held during a write in any package
	var other sync.Mutex
	for name, c := range map[string]struct {
		run  func(*testing.T)
		want string
	}{
		"hung": {func(t *testing.T) { writeUnderLock(t, (*Disk).Hang, &store, store.RLocker()) }, "PASS"},
		"slow": {func(t *testing.T) {
			writeUnderLock(t, func(d *Disk) { d.SetSyncDelay(time.Hour) }, &store, store.RLocker())
		}, "PASS"},
		"full": {func(t *testing.T) { writeUnderLock(t, func(d *Disk) { d.LimitFreeSpace(0) }, &store, store.RLocker()) }, "PASS"},
		"deadlock": {func(t *testing.T) {
			store.Lock()
			writeUnderLock(t, (*Disk).Hang, &other, store.RLocker())
		}, "no disk is blocked"},
		"forbidden lock": {func(t *testing.T) { writeUnderLock(t, (*Disk).Hang, &other, &other) }, "must not be held"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if os.Getenv(childVariable) != "" {
				stalls.InSubprocess(t, func() { synctest.Test(t, c.run) })
				return
			}
			if out, err := runChild(t); !strings.Contains(out, c.want) || (err == nil) != (c.want == "PASS") {
				t.Errorf("the child process ended with %v, want %q in its output:\n%s", err, c.want, out)
			}
		})
	}
}
