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
	// reserved is how many files are kept open for the storage alone.
	reserved = 32
	// filePatience is how long the storage waits for a file once those are used up, and filePause how
	// long it does between two tries.
	filePatience = time.Minute
	filePause    = 10 * time.Millisecond
	// againEvery is how often the reserve is filled again.
	againEvery = time.Second
)

// keptOpen is how many files of one kind the storage keeps open to read them again, and openShare the
// part of all files that this is at most.
const (
	keptOpen  = 1000
	openShare = 16
)

// KeptOpen is how many files of one kind the storage keeps open to read them again.
func KeptOpen() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return keptOpen
	}
	return int(min(l.Cur/openShare, keptOpen))
}

// Reserve has some files open that it closes when the process or the machine may open no more. So
// whoever else uses them up, as many clients do, does not end the storage. What needs more than those
// waits until others have closed theirs.
func Reserve(fs vfs.FS, log *slog.Logger) vfs.FS {
	r := &reserve{log: log}
	r.fill()
	return reserving{fs, r}
}

// reserve are the files that are kept.
type reserve struct {
	log *slog.Logger

	mu    sync.Mutex // guards all below
	kept  []*os.File
	tried time.Time
	lacks bool
}

// fill opens those that are missing, as far as it may.
func (r *reserve) fill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.kept) == reserved || time.Since(r.tried) < againEvery {
		return
	}
	r.tried = time.Now()
	for len(r.kept) < reserved {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		r.kept = append(r.kept, f)
	}
	if r.lacks {
		r.lacks = false
		r.log.Info("file descriptors are available again")
	}
}

// give closes one; it reports whether there was one.
func (r *reserve) give() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.lacks {
		r.lacks = true
		r.log.Warn("out of file descriptors: storage is using its reserve and will then wait; raise LimitNOFILE in the node's unit, or ulimit -n")
	}
	last := len(r.kept) - 1
	if last < 0 {
		return false
	}
	_ = r.kept[last].Close()
	r.kept, r.tried = r.kept[:last], time.Now()
	return true
}

// usedUp reports whether no more files may be open.
func usedUp(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// opened is what open returns, once a file may be opened for it.
func opened[T any](r *reserve, open func() (T, error)) (T, error) {
	f, err := open()
	if !usedUp(err) {
		r.fill()
		return f, err
	}
	for began := time.Now(); usedUp(err) && time.Since(began) < filePatience; f, err = open() {
		if !r.give() { // somebody else may have taken the last one
			time.Sleep(filePause)
		}
	}
	return f, err
}

// reserving is the file system with the reserve.
type reserving struct {
	vfs.FS
	reserve *reserve
}

// Unwrap implements vfs.FS.
func (r reserving) Unwrap() vfs.FS { return r.FS }

// Create implements vfs.FS.
func (r reserving) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return opened(r.reserve, func() (vfs.File, error) { return r.FS.Create(name, c) })
}

// Open implements vfs.FS.
func (r reserving) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return opened(r.reserve, func() (vfs.File, error) { return r.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (r reserving) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return opened(r.reserve, func() (vfs.File, error) { return r.FS.OpenReadWrite(name, c, o...) })
}

// OpenDir implements vfs.FS.
func (r reserving) OpenDir(name string) (vfs.File, error) {
	return opened(r.reserve, func() (vfs.File, error) { return r.FS.OpenDir(name) })
}

// ReuseForWrite implements vfs.FS.
func (r reserving) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := r.FS.ReuseForWrite(from, to, c)
	if !usedUp(err) {
		return f, err
	}
	return r.OpenReadWrite(to, c) // it has its new name already
}

// Lock implements vfs.FS.
func (r reserving) Lock(name string) (io.Closer, error) {
	return opened(r.reserve, func() (io.Closer, error) { return r.FS.Lock(name) })
}

// List implements vfs.FS.
func (r reserving) List(dir string) ([]string, error) {
	return opened(r.reserve, func() ([]string, error) { return r.FS.List(dir) })
}

// RemoveAll implements vfs.FS.
func (r reserving) RemoveAll(name string) error {
	_, err := opened(r.reserve, func() (struct{}, error) { return struct{}{}, r.FS.RemoveAll(name) })
	return err
}
