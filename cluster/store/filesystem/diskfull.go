package filesystem

import (
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// tablePause is the delay between a write that found the disk full and the creation of the next table.
	tablePause = time.Second
	// spaceRetryInterval is the time between retries of a write on a full disk.
	spaceRetryInterval = 200 * time.Millisecond
)

// spaceWait controls whether writes wait for free space.
type spaceWait struct {
	enabled atomic.Bool
	waiting atomic.Int64
	once    sync.Once
	done    chan struct{} // closed when writes may no longer wait
}

// EnableWaiting makes writes block on a full disk from now on. Until then they fail, so that opening a store on a full
// disk reports an error.
func (w *spaceWait) EnableWaiting() { w.enabled.Store(true) }

// StopWaiting makes current and future writes fail instead of waiting, so that the process can exit.
func (w *spaceWait) StopWaiting() { w.once.Do(func() { close(w.done) }) }

// IsWaiting reports whether a write is waiting for free space.
func (w *spaceWait) IsWaiting() bool { return w.waiting.Load() > 0 }

// waitingFS is a file system whose writes block, holding no lock, while the disk is full. Table writes fail
// instead: Pebble then deletes the partial table, which frees space, and would retry in a tight loop without
// tablePause. Snapshot data fails too, and is fetched again. A failed sync is never retried, because its data
// may be lost.
type waitingFS struct {
	vfs.FS
	ballast *Ballast
}

// writerRetries reports whether the writer of the named file retries by itself: true for tables and snapshot
// data.
func writerRetries(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".data")
}

// retryWhileFull calls do until it stops failing with ENOSPC, or writes may not wait.
func retryWhileFull(b *Ballast, do func() error) error {
	err := do()
	if !errors.Is(err, syscall.ENOSPC) || !b.enabled.Load() {
		return err
	}
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	for errors.Is(err, syscall.ENOSPC) {
		b.awaitSpace(spaceRetryInterval, b.done)
		select {
		case <-b.done:
			return do() // there may be space by now, and Pebble panics if it rotates a WAL whose write has failed
		default:
		}
		err = do()
	}
	return err
}

// spaceAwaiter is a file system that knows when a write is worth retrying, as a simulated one does.
type spaceAwaiter interface {
	// AwaitSpace returns when there may be space, or at the latest when delay has passed or done is closed.
	AwaitSpace(delay time.Duration, done <-chan struct{})
}

// awaitSpace pauses before a write is retried, for at most delay or until done is closed. done may be nil.
func (b *Ballast) awaitSpace(delay time.Duration, done <-chan struct{}) {
	if delay <= 0 {
		return
	}
	if fs, ok := vfs.Root(b.o.FS).(spaceAwaiter); ok {
		fs.AwaitSpace(delay, done)
		return
	}
	select {
	case <-time.After(delay):
	case <-done:
	}
}

// Unwrap implements vfs.FS.
func (w waitingFS) Unwrap() vfs.FS { return w.FS }

// Create implements vfs.FS.
func (w waitingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		w.ballast.awaitSpace(time.Until(time.Unix(0, w.ballast.fullAt.Load()).Add(tablePause)), nil)
	}
	return w.open(name, func() (vfs.File, error) { return w.FS.Create(name, c) })
}

// OpenReadWrite implements vfs.FS.
func (w waitingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.OpenReadWrite(name, c, o...) })
}

// ReuseForWrite implements vfs.FS.
func (w waitingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return w.open(to, func() (vfs.File, error) { return w.FS.ReuseForWrite(from, to, c) })
}

// Link implements vfs.FS.
func (w waitingFS) Link(from, to string) error {
	return retryWhileFull(w.ballast, func() error { return w.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (w waitingFS) Rename(from, to string) error {
	return retryWhileFull(w.ballast, func() error { return w.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (w waitingFS) MkdirAll(dir string, perm os.FileMode) error {
	return retryWhileFull(w.ballast, func() error { return w.FS.MkdirAll(dir, perm) })
}

// open opens a file for writing. Unless its writer retries by itself, both the open and later writes wait for
// free space.
func (w waitingFS) open(name string, open func() (vfs.File, error)) (f vfs.File, err error) {
	if writerRetries(name) {
		return open()
	}
	err = retryWhileFull(w.ballast, func() (err error) { f, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return waitingFile{f, w.ballast, strings.HasSuffix(name, ".log")}, nil
}

// waitingFile is a file whose writes wait for free space.
type waitingFile struct {
	vfs.File
	ballast *Ballast
	// isWAL is set for a WAL, where WriteAt writes only optional zeros (see ZeroFillWALs).
	isWAL bool
}

// Write implements vfs.File.
func (f waitingFile) Write(b []byte) (written int, err error) {
	err = retryWhileFull(f.ballast, func() error {
		n, err := f.File.Write(b[written:])
		written += n
		return err
	})
	return written, err
}

// WriteAt implements vfs.File.
func (f waitingFile) WriteAt(b []byte, offset int64) (written int, err error) {
	if f.isWAL {
		return f.File.WriteAt(b, offset)
	}
	err = retryWhileFull(f.ballast, func() error {
		n, err := f.File.WriteAt(b[written:], offset+int64(written))
		written += n
		return err
	})
	return written, err
}
