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

// BallastOptions say how much is kept; every field is needed.
type BallastOptions struct {
	FS   vfs.FS
	Path string
	// Bytes is the length of the file; 0 removes it.
	Bytes int64
	Log   *slog.Logger
}

// refillEvery is how often is looked whether there is room again.
const refillEvery = 10 * time.Second

// Ballast is a file whose room is given up when the disk is full. It is removed then, and
// the write that had no room is tried again: outcomes and removals go on being recorded,
// where the store would have to stop. Nothing new is accepted long before, so that a disk
// is full by somebody else's doing. When that room is used up as well, writes wait. The file is
// made again when there is room. A quota that is used up counts as a full disk.
type Ballast struct {
	o       BallastOptions
	dropped atomic.Int64
	// lacking: there has been no room for the file since.
	lacking atomic.Bool
	// fullAt is when a write last found no room, and toldAt when the log last said so, Unix
	// nanoseconds.
	fullAt, toldAt atomic.Int64
	patience

	mu    sync.Mutex // held while the file is made again
	tried time.Time  // when that was last tried
}

// OpenBallast makes the file, or what is missing of it. Where the disk has not twice the
// room it goes on without.
func OpenBallast(o BallastOptions) (*Ballast, error) {
	b := &Ballast{o: o, patience: patience{over: make(chan struct{})}}
	if o.Bytes <= 0 {
		return b, b.remove()
	}
	if info, err := o.FS.Stat(o.Path); err == nil && info.Size() == o.Bytes {
		return b, nil
	}
	if !b.roomy() {
		o.Log.Warn("the disk is too full to create the ballast file; free some space", "path", o.Path, "ballast", o.Bytes)
		b.lacking.Store(true)
		return b, b.remove()
	}
	if err := b.fill(); err != nil {
		o.Log.Warn("failed to create the ballast file; continuing without it", "err", err)
		return b, b.remove()
	}
	return b, nil
}

// roomy reports whether the disk has twice the room of the file, as far as can be told.
func (b *Ballast) roomy() bool {
	usage, err := b.o.FS.GetDiskUsage(b.o.FS.PathDir(b.o.Path))
	return err != nil || usage.AvailBytes >= 2*uint64(b.o.Bytes)
}

// Lacking reports whether the disk was full and there has been no room for the ballast
// since. From time to time it tries to make it.
func (b *Ballast) Lacking() bool {
	if !b.lacking.Load() || !b.mu.TryLock() {
		return b.lacking.Load()
	}
	defer b.mu.Unlock()
	if time.Since(b.tried) < refillEvery {
		return true
	}
	b.tried = time.Now()
	if !b.roomy() {
		return true
	}
	if err := b.fill(); err != nil {
		_ = b.remove()
		return true
	}
	b.lacking.Store(false)
	b.o.Log.Info("the disk has room again", "path", b.o.Path)
	return false
}

// fill makes the file: a hole would hold no room. Where the file system can set room
// aside, nothing is written.
func (b *Ballast) fill() error {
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

func (b *Ballast) remove() error {
	if _, err := b.o.FS.Stat(b.o.Path); err != nil {
		return nil // there is none
	}
	if err := b.o.FS.Remove(b.o.Path); err != nil {
		return fmt.Errorf("remove ballast: %w", err)
	}
	return nil
}

// FS is the file system whose writes, when the disk is full, throw the ballast
// off and are tried once more. After Wait they then wait for room.
func (b *Ballast) FS() vfs.FS { return patient{vfs.OnDiskFull(quota{b.o.FS}, b.drop), b} }

// tellAgain is how often the log says that the disk is full.
const tellAgain = time.Minute

// drop is called when a write has found no room, from any goroutine.
func (b *Ballast) drop() {
	now := time.Now().UnixNano()
	b.dropped.Add(1)
	b.fullAt.Store(now)
	b.lacking.Store(true)
	err := b.remove()
	if told := b.toldAt.Load(); err != nil || now-told > int64(tellAgain) && b.toldAt.CompareAndSwap(told, now) {
		b.o.Log.Error("the disk is full: this node accepts no mail and leads no shard, and its writes will block once the ballast is used up; free some space",
			"dir", b.o.FS.PathDir(b.o.Path), "err", err)
	}
}

// Full is how often a write has found no room.
func (b *Ballast) Full() int64 { return b.dropped.Load() }
