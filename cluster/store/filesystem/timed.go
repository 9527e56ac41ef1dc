package filesystem

import (
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TimeSyncs returns a file system that calls observe with the duration of each successful WAL sync, on the
// syncing goroutine.
func TimeSyncs(fs vfs.FS, observe func(time.Duration)) vfs.FS { return syncTimingFS{fs, observe} }

type syncTimingFS struct {
	vfs.FS
	observe func(time.Duration)
}

// Unwrap implements vfs.FS.
func (t syncTimingFS) Unwrap() vfs.FS { return t.FS }

// Create implements vfs.FS.
func (t syncTimingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := t.FS.Create(name, c)
	return t.wrap(name, f, err)
}

// ReuseForWrite implements vfs.FS. Pebble uses it to recycle WALs.
func (t syncTimingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := t.FS.ReuseForWrite(from, to, c)
	return t.wrap(to, f, err)
}

// wrap adds sync timing to a successfully opened WAL, and leaves other files unchanged.
func (t syncTimingFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return syncTimingFile{f, t.observe}, nil
}

type syncTimingFile struct {
	vfs.File
	observe func(time.Duration)
}

// Sync implements vfs.File.
func (f syncTimingFile) Sync() error { return f.timeSync(f.File.Sync) }

// SyncData implements vfs.File.
func (f syncTimingFile) SyncData() error { return f.timeSync(f.File.SyncData) }

// timeSync calls sync and reports its duration if it succeeds.
func (f syncTimingFile) timeSync(sync func() error) error {
	start := time.Now()
	err := sync()
	if err == nil {
		f.observe(time.Since(start))
	}
	return err
}

// TimeReads returns a file system that calls start before each Open and ReadAt, and the returned stop function
// afterward.
func TimeReads(fs vfs.FS, start func() (stop func())) vfs.FS { return readTimingFS{fs, start} }

type readTimingFS struct {
	vfs.FS
	start func() (stop func())
}

// Unwrap implements vfs.FS.
func (t readTimingFS) Unwrap() vfs.FS { return t.FS }

// Open implements vfs.FS.
func (t readTimingFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	defer t.start()()
	f, err := t.FS.Open(name, o...)
	if err != nil {
		return nil, err
	}
	return readTimingFile{f, t.start}, nil
}

type readTimingFile struct {
	vfs.File
	start func() (stop func())
}

// ReadAt implements vfs.File.
func (r readTimingFile) ReadAt(b []byte, offset int64) (int, error) {
	defer r.start()()
	return r.File.ReadAt(b, offset)
}
