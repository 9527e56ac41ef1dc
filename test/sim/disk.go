package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Disk is the in-memory file system of one machine. It can be slow, hang, fill up or lose power. It is safe
// for concurrent use.
//
// A process that keeps running after a simulated power loss still writes to the old Disk, which nothing else
// reads.
type Disk struct {
	vfs.FS
	mem    *vfs.MemFS
	stalls *StallResolver

	mu        sync.Mutex    // guards the fields below
	resumed   chan struct{} // closed by Resume; nil unless the disk hangs
	syncDelay time.Duration // how long each sync takes
	freeBytes int64         // freeBytes bytes; negative means unlimited
	// unblockedAt is the instant of virtual time during which the faults are suspended; see unblockDisks.
	unblockedAt time.Time
	// exitingAt is when a store last stopped waiting for space because its node was exiting.
	exitingAt time.Time

	logs openLogs
}

// nominalCapacity is the size in bytes that a disk reports.
const nominalCapacity = 1 << 40

// NewDisk returns an empty disk. For one that will hang or fill up, use StallResolver.NewDisk.
func NewDisk() *Disk { return new(StallResolver).NewDisk() }

func (s *StallResolver) newDisk(mem *vfs.MemFS) *Disk {
	return &Disk{FS: mem, mem: mem, stalls: s, freeBytes: -1}
}

// PowerLoss returns the disk as found after a power failure. Synced data survives, and each unsynced block and
// directory entry survives with probability keepPercent, in percent. A value of 100 simulates a killed process.
func (d *Disk) PowerLoss(keepPercent int, r *rand.Rand) *Disk {
	var found *Disk
	d.logs.withFlushed(func() {
		found = d.stalls.newDisk(d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keepPercent, RNG: r}))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	found.freeBytes = d.freeBytes
	return found
}

// LimitFreeSpace limits the free space to free bytes. Writes consume it and removing files returns it.
func (d *Disk) LimitFreeSpace(free int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.freeBytes = free
}

// RemoveSpaceLimit removes the limit set by LimitFreeSpace.
func (d *Disk) RemoveSpaceLimit() { d.LimitFreeSpace(-1) }

// HasSpaceLimit reports whether free space is limited by LimitFreeSpace.
func (d *Disk) HasSpaceLimit() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.freeBytes >= 0
}

// consumeSpace subtracts bytes from the free space, or fails with ENOSPC. A negative value frees space.
func (d *Disk) consumeSpace(bytes int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.freeBytes < 0 {
		return nil
	}
	if d.freeBytes < bytes {
		if d.unblockedAt.Equal(time.Now()) {
			return nil
		}
		return fmt.Errorf("write %d bytes: %w", bytes, syscall.ENOSPC)
	}
	d.freeBytes -= bytes
	return nil
}

// AwaitSpace pauses the store between its attempts to write to a full disk, until delay has passed or exiting is
// closed. Unlike the store's own timer, the pause can end while virtual time is stalled.
func (d *Disk) AwaitSpace(delay time.Duration, exiting <-chan struct{}) {
	d.block(time.After(delay), exiting)
	select {
	case <-exiting:
		d.mu.Lock()
		defer d.mu.Unlock()
		d.exitingAt = time.Now()
	default:
	}
}

// isExiting reports whether the store is making its last attempt to write.
func (d *Disk) isExiting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.exitingAt.Equal(time.Now())
}

// GetDiskUsage implements vfs.FS.
func (d *Disk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free := uint64(nominalCapacity)
	if d.freeBytes >= 0 {
		free = uint64(d.freeBytes)
	}
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: nominalCapacity, UsedBytes: nominalCapacity - free}, nil
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	info, statErr := d.mem.Stat(name)
	err := d.mem.Remove(name)
	if err == nil && statErr == nil {
		err = d.consumeSpace(-info.Size())
	}
	return err
}

// Hang blocks writes and syncs until Resume. Reads and directory operations continue, as if served from a
// cache.
func (d *Disk) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resumed == nil {
		d.resumed = make(chan struct{})
	}
}

// IsHung reports whether the disk is currently hung.
func (d *Disk) IsHung() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.resumed != nil
}

// Resume ends Hang.
func (d *Disk) Resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resumed != nil {
		close(d.resumed)
		d.resumed = nil
	}
}

// SetSyncDelay sets the duration of each sync.
func (d *Disk) SetSyncDelay(sync time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncDelay = sync
}

// waitSync blocks while the disk hangs and then for the duration of a sync.
func (d *Disk) waitSync() {
	d.waitWhileHung()
	d.mu.Lock()
	delay := d.syncDelay
	d.mu.Unlock()
	if delay > 0 {
		d.block(time.After(delay), nil)
	}
}

// waitWhileHung blocks while the disk hangs.
func (d *Disk) waitWhileHung() {
	d.mu.Lock()
	resumed := d.resumed
	d.mu.Unlock()
	if resumed != nil {
		d.block(nil, resumed)
	}
}

// wrap subjects a newly opened file to the disk's simulated faults.
func (d *Disk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &diskFile{File: f, disk: d}, nil
}

// Create implements vfs.FS.
func (d *Disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.mem.Create(name, c)
	if err == nil && c == writeAheadLog {
		f = d.logs.add(f)
	}
	return d.wrap(f, err)
}

// OpenReadWrite implements vfs.FS.
func (d *Disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.mem.OpenReadWrite(name, c, o...))
}

// ReuseForWrite implements vfs.FS.
func (d *Disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.mem.ReuseForWrite(from, to, c)
	if err == nil && c == writeAheadLog {
		f = d.logs.add(f)
	}
	return d.wrap(f, err)
}

// diskFile is a writable file that is subject to the disk's simulated faults.
type diskFile struct {
	vfs.File
	disk *Disk
	// failed is set if the last write has failed.
	failed atomic.Bool
}

// Write implements vfs.File.
func (f *diskFile) Write(p []byte) (int, error) {
	f.disk.waitWhileHung()
	err := f.disk.consumeSpace(int64(len(p)))
	if _, isWAL := f.File.(*logFile); isWAL && err != nil && f.disk.isExiting() {
		err = nil // otherwise haltRotation could block the rest of the node on Pebble's commit lock
	}
	f.failed.Store(err != nil)
	if err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// Close implements vfs.File.
func (f *diskFile) Close() error {
	if _, isWAL := f.File.(*logFile); isWAL && f.failed.Load() && isFlushRotatingWAL() {
		haltRotation()
	}
	return f.File.Close()
}

// isFlushRotatingWAL reports whether Pebble is rotating its WAL on this goroutine, other than for a commit.
func isFlushRotatingWAL() bool {
	stack := debug.Stack()
	return bytes.Contains(stack, []byte("(*DB).rotateWAL")) && !bytes.Contains(stack, []byte("(*DB).commitWrite"))
}

// haltRotation blocks forever. A WAL write fails if a node starts on a full disk. A flush that then rotates the
// WAL makes Pebble end the process, which here would end all nodes.
func haltRotation() { select {} }

// WriteAt implements vfs.File.
func (f *diskFile) WriteAt(p []byte, at int64) (int, error) {
	f.disk.waitWhileHung()
	if info, err := f.Stat(); err == nil {
		if err := f.disk.consumeSpace(max(at+int64(len(p))-info.Size(), 0)); err != nil {
			return 0, err
		}
	}
	return f.File.WriteAt(p, at)
}

// Sync implements vfs.File.
func (f *diskFile) Sync() error {
	f.disk.waitSync()
	return f.File.Sync()
}

// SyncData implements vfs.File.
func (f *diskFile) SyncData() error {
	f.disk.waitSync()
	return f.File.SyncData()
}

// SyncTo implements vfs.File.
func (f *diskFile) SyncTo(n int64) (bool, error) {
	f.disk.waitWhileHung()
	return f.File.SyncTo(n)
}
