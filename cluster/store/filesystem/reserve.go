package filesystem

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// reservedDescriptors is the number of file descriptors set aside for storage.
	reservedDescriptors = 32
	// fileTimeout is how long storage waits for a descriptor once the reserve is empty, and filePause the time
	// between retries.
	fileTimeout = time.Minute
	filePause   = 10 * time.Millisecond
	// refillInterval is the minimum time between refills of the reserve.
	refillInterval = time.Second
)

// Each cache of open files holds at most maxOpenFiles files, and at most 1/openFilesDivisor of the process's limit.
const (
	maxOpenFiles     = 1000
	openFilesDivisor = 16
)

// MaxCachedFiles returns the maximum size of each of the storage's caches of open files.
func MaxCachedFiles() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return maxOpenFiles
	}
	return int(min(l.Cur/openFilesDivisor, maxOpenFiles))
}

// ReserveDescriptors returns a file system that holds spare file descriptors and releases them when the process or
// machine runs out, so that a flood of clients cannot make storage fail. Once they are used up, opening a file
// waits for others to be closed.
func ReserveDescriptors(fs vfs.FS, log *slog.Logger) vfs.FS {
	r := &descriptorReserve{log: log}
	r.fill()
	return reservingFS{fs, r}
}

// descriptorReserve holds the spare file descriptors.
type descriptorReserve struct {
	log *slog.Logger

	mu        sync.Mutex // guards all below
	spares    []*os.File
	triedAt   time.Time
	exhausted bool
}

// fill replenishes the reserve as far as possible, at most every refillInterval.
func (r *descriptorReserve) fill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.spares) == reservedDescriptors || time.Since(r.triedAt) < refillInterval {
		return
	}
	r.triedAt = time.Now()
	for len(r.spares) < reservedDescriptors {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		r.spares = append(r.spares, f)
	}
	if r.exhausted {
		r.exhausted = false
		r.log.Info("file descriptors are available again")
	}
}

// releaseOne closes one spare descriptor and reports whether there was one.
func (r *descriptorReserve) releaseOne() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.exhausted {
		r.exhausted = true
		r.log.Warn("out of file descriptors: storage is using its reserve and will then wait; raise LimitNOFILE in the node's unit, or ulimit -n")
	}
	last := len(r.spares) - 1
	if last < 0 {
		return false
	}
	_ = r.spares[last].Close()
	r.spares = r.spares[:last]
	r.triedAt = time.Now()
	return true
}

// outOfDescriptors reports whether err is EMFILE or ENFILE.
func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// openWithReserve calls open. While descriptors are exhausted, it releases spare ones and retries for up to
// fileTimeout.
func openWithReserve[T any](r *descriptorReserve, open func() (T, error)) (T, error) {
	f, err := open()
	if !outOfDescriptors(err) {
		r.fill()
		return f, err
	}
	for start := time.Now(); outOfDescriptors(err) && time.Since(start) < fileTimeout; f, err = open() {
		if !r.releaseOne() { // another goroutine may have taken the freed one
			time.Sleep(filePause)
		}
	}
	return f, err
}

// reservingFS is the file system that ReserveDescriptors returns.
type reservingFS struct {
	vfs.FS
	reserve *descriptorReserve
}

// Unwrap implements vfs.FS.
func (r reservingFS) Unwrap() vfs.FS { return r.FS }

// Create implements vfs.FS.
func (r reservingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return openWithReserve(r.reserve, func() (vfs.File, error) { return r.FS.Create(name, c) })
}

// Open implements vfs.FS.
func (r reservingFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return openWithReserve(r.reserve, func() (vfs.File, error) { return r.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (r reservingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return openWithReserve(r.reserve, func() (vfs.File, error) { return r.FS.OpenReadWrite(name, c, o...) })
}

// OpenDir implements vfs.FS.
func (r reservingFS) OpenDir(name string) (vfs.File, error) {
	return openWithReserve(r.reserve, func() (vfs.File, error) { return r.FS.OpenDir(name) })
}

// ReuseForWrite implements vfs.FS.
func (r reservingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := r.FS.ReuseForWrite(from, to, c)
	if !outOfDescriptors(err) {
		return f, err
	}
	return r.OpenReadWrite(to, c) // the file has already been renamed
}

// Lock implements vfs.FS.
func (r reservingFS) Lock(name string) (io.Closer, error) {
	return openWithReserve(r.reserve, func() (io.Closer, error) { return r.FS.Lock(name) })
}

// List implements vfs.FS.
func (r reservingFS) List(dir string) ([]string, error) {
	return openWithReserve(r.reserve, func() ([]string, error) { return r.FS.List(dir) })
}

// RemoveAll implements vfs.FS.
func (r reservingFS) RemoveAll(name string) error {
	_, err := openWithReserve(r.reserve, func() (struct{}, error) { return struct{}{}, r.FS.RemoveAll(name) })
	return err
}
