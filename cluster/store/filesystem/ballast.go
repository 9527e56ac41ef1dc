package filesystem

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// BallastOptions configures a Ballast. Every field is required.
type BallastOptions struct {
	FS   vfs.FS
	Path string
	// Bytes is the size of the file; 0 removes it.
	Bytes int64
	Log   *slog.Logger
}

// ballastRefillInterval is the minimum interval between attempts to recreate the ballast.
const ballastRefillInterval = 10 * time.Second

// Ballast is a file that reserves disk space. When the disk is full, it is deleted and the failed write is
// retried, so that the store can keep recording outcomes and deletions instead of stopping. The node stops
// accepting mail much earlier, so only other programs can fill the disk. If the freed space runs out too,
// writes block. The file is recreated when there is space again. An exhausted quota counts as a full disk.
type Ballast struct {
	o             BallastOptions
	diskFullCount atomic.Int64
	// missing is set while the file is missing for lack of space.
	missing atomic.Bool
	// fullAt is when a write last found the disk full, and loggedAt when that was last logged, in Unix
	// nanoseconds.
	fullAt, loggedAt atomic.Int64
	spaceWait

	mu      sync.Mutex // held while the file is being recreated
	triedAt time.Time  // time of the last attempt
}

// OpenBallast creates the ballast file unless it already has the right size. If free space is less than twice
// that size, it continues without the file.
func OpenBallast(o BallastOptions) (*Ballast, error) {
	b := &Ballast{o: o, done: make(chan struct{})}
	if o.Bytes <= 0 {
		return b, b.remove()
	}
	if info, err := o.FS.Stat(o.Path); err == nil && info.Size() == o.Bytes {
		return b, nil
	}
	if !b.hasSpace() {
		o.Log.Warn("the disk is too full to create the ballast file; free some space", "path", o.Path, "ballast", o.Bytes)
		b.missing.Store(true)
		return b, b.remove()
	}
	if err := b.create(); err != nil {
		o.Log.Warn("failed to create the ballast file; continuing without it", "err", err)
		return b, b.remove()
	}
	return b, nil
}

// hasSpace reports whether free space is at least twice the ballast's size, or unknown.
func (b *Ballast) hasSpace() bool {
	usage, err := b.o.FS.GetDiskUsage(b.o.FS.PathDir(b.o.Path))
	return err != nil || usage.AvailBytes >= 2*uint64(b.o.Bytes)
}

// IsMissing reports whether the ballast is missing because the disk was full. It also tries to recreate the
// file, at most every ballastRefillInterval.
func (b *Ballast) IsMissing() bool {
	if !b.missing.Load() || !b.mu.TryLock() {
		return b.missing.Load()
	}
	defer b.mu.Unlock()
	if time.Since(b.triedAt) < ballastRefillInterval {
		return true
	}
	b.triedAt = time.Now()
	if !b.hasSpace() {
		return true
	}
	if err := b.create(); err != nil {
		_ = b.remove()
		return true
	}
	b.missing.Store(false)
	b.o.Log.Info("the disk has free space again", "path", b.o.Path)
	return false
}

// create creates the file with all its blocks allocated, using fallocate if possible and writing zeros
// otherwise.
func (b *Ballast) create() error {
	f, err := b.o.FS.Create(b.o.Path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if fd := f.Fd(); fd != vfs.InvalidFd && unix.Fallocate(int(fd), 0, 0, b.o.Bytes) == nil {
		return errors.Join(f.Sync(), f.Close())
	}
	zeros := make([]byte, 1<<20)
	for left := b.o.Bytes; left > 0 && err == nil; left -= int64(len(zeros)) {
		_, err = f.Write(zeros[:min(left, int64(len(zeros)))])
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// remove deletes the file if it exists.
func (b *Ballast) remove() error {
	if _, err := b.o.FS.Stat(b.o.Path); err != nil {
		return nil // there is none
	}
	if err := b.o.FS.Remove(b.o.Path); err != nil {
		return fmt.Errorf("cannot remove the ballast file, which reserves disk space for emergencies: %w", err)
	}
	return nil
}

// FS returns a file system whose writes delete the ballast and retry once when the disk is full. After EnableWaiting
// has been called, they then block until there is space.
func (b *Ballast) FS() vfs.FS { return waitingFS{vfs.OnDiskFull(quotaFS{b.o.FS}, b.drop), b} }

// fullLogInterval is the minimum interval between log messages about a full disk.
const fullLogInterval = time.Minute

// drop deletes the ballast after a write has found the disk full. It is safe for concurrent use.
func (b *Ballast) drop() {
	now := time.Now().UnixNano()
	b.diskFullCount.Add(1)
	b.fullAt.Store(now)
	b.missing.Store(true)
	err := b.remove()
	if loggedAt := b.loggedAt.Load(); err != nil || (now-loggedAt > int64(fullLogInterval) && b.loggedAt.CompareAndSwap(loggedAt, now)) {
		b.o.Log.Error("the disk is full: this node accepts no mail and leads no shard, and its writes will block once the ballast is used up; free some space",
			"dir", b.o.FS.PathDir(b.o.Path), "err", err)
	}
}

// DiskFullCount returns the number of writes that have found the disk full.
func (b *Ballast) DiskFullCount() int64 { return b.diskFullCount.Load() }
