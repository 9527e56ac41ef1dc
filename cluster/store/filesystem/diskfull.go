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
	begun   atomic.Bool
	waiting atomic.Int64
	once    sync.Once
	over    chan struct{} // closed when writes may no longer wait
}

// Wait makes writes block on a full disk from now on. Until then they fail, so that opening a store on a full
// disk reports an error.
func (p *spaceWait) Wait() { p.begun.Store(true) }

// Hurry makes current and future writes fail instead of waiting, so that the process can exit.
func (p *spaceWait) Hurry() { p.once.Do(func() { close(p.over) }) }

// Waits reports whether a write is waiting for free space.
func (p *spaceWait) Waits() bool { return p.waiting.Load() > 0 }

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
	if !errors.Is(err, syscall.ENOSPC) || !b.begun.Load() {
		return err
	}
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	for errors.Is(err, syscall.ENOSPC) {
		select {
		case <-time.After(spaceRetryInterval):
		case <-b.over:
			return err
		}
		err = do()
	}
	return err
}

// Unwrap implements vfs.FS.
func (p waitingFS) Unwrap() vfs.FS { return p.FS }

// Create implements vfs.FS.
func (p waitingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		time.Sleep(time.Until(time.Unix(0, p.ballast.fullAt.Load()).Add(tablePause)))
	}
	return p.open(name, func() (vfs.File, error) { return p.FS.Create(name, c) })
}

// OpenReadWrite implements vfs.FS.
func (p waitingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return p.open(name, func() (vfs.File, error) { return p.FS.OpenReadWrite(name, c, o...) })
}

// ReuseForWrite implements vfs.FS.
func (p waitingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return p.open(to, func() (vfs.File, error) { return p.FS.ReuseForWrite(from, to, c) })
}

// Link implements vfs.FS.
func (p waitingFS) Link(from, to string) error {
	return retryWhileFull(p.ballast, func() error { return p.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (p waitingFS) Rename(from, to string) error {
	return retryWhileFull(p.ballast, func() error { return p.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (p waitingFS) MkdirAll(dir string, perm os.FileMode) error {
	return retryWhileFull(p.ballast, func() error { return p.FS.MkdirAll(dir, perm) })
}

// open opens a file for writing. Unless its writer retries by itself, both the open and later writes wait for
// free space.
func (p waitingFS) open(name string, open func() (vfs.File, error)) (f vfs.File, err error) {
	if writerRetries(name) {
		return open()
	}
	err = retryWhileFull(p.ballast, func() (err error) { f, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return waitingFile{f, p.ballast, strings.HasSuffix(name, ".log")}, nil
}

// waitingFile is a file whose writes wait for free space.
type waitingFile struct {
	vfs.File
	ballast *Ballast
	// ahead is set for a WAL, where WriteAt writes only optional zeros (see WriteAhead).
	ahead bool
}

// Write implements vfs.File.
func (f waitingFile) Write(b []byte) (done int, err error) {
	err = retryWhileFull(f.ballast, func() error {
		n, err := f.File.Write(b[done:])
		done += n
		return err
	})
	return done, err
}

// WriteAt implements vfs.File.
func (f waitingFile) WriteAt(b []byte, at int64) (done int, err error) {
	if f.ahead {
		return f.File.WriteAt(b, at)
	}
	err = retryWhileFull(f.ballast, func() error {
		n, err := f.File.WriteAt(b[done:], at+int64(done))
		done += n
		return err
	})
	return done, err
}
