package sim

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Disk is the file system of one machine, in memory. It can be slow, hang or be
// full, and it can lose power. Its methods are safe for concurrent use.
//
// A process that goes on although its machine has lost power keeps the old
// Disk to itself: what it writes there nobody will ever see.
type Disk struct {
	vfs.FS
	mem *vfs.MemFS

	mu    sync.Mutex    // guards the rest
	waits chan struct{} // closed when it hangs no longer; nil while it does not
	slow  time.Duration // how long each sync takes
	room  int64         // bytes that can be written; below 0: as many as one likes

	logs openLogs
}

// roomy is the room that a disk says it has which has no bound, bytes.
const roomy = 1 << 40

// NewDisk makes an empty disk.
func NewDisk() *Disk { return newDisk(vfs.NewCrashableMem()) }

func newDisk(mem *vfs.MemFS) *Disk { return &Disk{FS: mem, mem: mem, room: -1} }

// PowerLoss is the disk as it is found when power is back: everything that was
// synced, and of the rest each block and each directory entry with the
// probability kept, in percent. With 100 it is what a process leaves behind
// that was killed.
func (d *Disk) PowerLoss(kept int, r *rand.Rand) *Disk {
	var found *Disk
	d.logs.flushed(func() { found = newDisk(d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: r})) })
	d.mu.Lock()
	defer d.mu.Unlock()
	found.room = d.room
	return found
}

// Fill leaves so many bytes of room. What is written takes of it, and what is
// removed gives its own back.
func (d *Disk) Fill(room int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.room = room
}

// Empty ends Fill.
func (d *Disk) Empty() { d.Fill(-1) }

// Filled reports whether Fill has come and Empty has not.
func (d *Disk) Filled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.room >= 0
}

// take takes room for so many bytes, or gives it back where they are below 0.
func (d *Disk) take(bytes int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.room < 0:
	case d.room < bytes:
		return fmt.Errorf("write %d bytes: %w", bytes, syscall.ENOSPC)
	default:
		d.room -= bytes
	}
	return nil
}

// GetDiskUsage implements vfs.FS.
func (d *Disk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free := uint64(roomy)
	if d.room >= 0 {
		free = uint64(d.room)
	}
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: roomy, UsedBytes: roomy - free}, nil
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	info, missing := d.mem.Stat(name)
	err := d.mem.Remove(name)
	if err == nil && missing == nil {
		err = d.take(-info.Size())
	}
	return err
}

// Hang keeps writes and syncs waiting until Resume. Reads and the directory go
// on, for a cache would serve them.
func (d *Disk) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits == nil {
		d.waits = make(chan struct{})
	}
}

// Hangs reports whether Hang has come and Resume has not.
func (d *Disk) Hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waits != nil
}

// Resume ends Hang.
func (d *Disk) Resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits != nil {
		close(d.waits)
		d.waits = nil
	}
}

// Slow has each sync take so long.
func (d *Disk) Slow(sync time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slow = sync
}

// waitSync waits for as long as a sync takes.
func (d *Disk) waitSync() {
	d.wait()
	d.mu.Lock()
	takes := d.slow
	d.mu.Unlock()
	time.Sleep(takes)
}

func (d *Disk) wait() {
	d.mu.Lock()
	waits := d.waits
	d.mu.Unlock()
	if waits != nil {
		<-waits
	}
}

func (d *Disk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &diskFile{f, d}, nil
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

// diskFile is a file that is written.
type diskFile struct {
	vfs.File
	disk *Disk
}

// Write implements vfs.File.
func (f *diskFile) Write(p []byte) (int, error) {
	f.disk.wait()
	if err := f.disk.take(int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// WriteAt implements vfs.File.
func (f *diskFile) WriteAt(p []byte, at int64) (int, error) {
	f.disk.wait()
	if info, err := f.Stat(); err == nil {
		if err := f.disk.take(max(at+int64(len(p))-info.Size(), 0)); err != nil {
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
	f.disk.wait()
	return f.File.SyncTo(n)
}
