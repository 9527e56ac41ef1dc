package filesystem

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// WALs is a file system that can withdraw WAL files from recycling. Pebble keeps obsolete
// WALs to overwrite them later, and their records stay readable until then.
type WALs struct {
	vfs.FS
	dir string

	mu      sync.Mutex // guards retired; held while a file is recycled
	retired wal.NumWAL // WALs up to this number are not recycled
}

// NewWALs wraps the file system of the Pebble in dir.
func NewWALs(fs vfs.FS, dir string) *WALs { return &WALs{FS: fs, dir: dir} }

// Unwrap implements vfs.FS.
func (w *WALs) Unwrap() vfs.FS { return w.FS }

// ReuseForWrite implements vfs.FS. It replaces a retired WAL with a new file.
func (w *WALs) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if number, _, ok := wal.ParseLogFilename(w.PathBase(from)); !ok || number > w.retired {
		return w.FS.ReuseForWrite(from, to, category)
	}
	if err := w.removeIfPresent(from); err != nil {
		return nil, err
	}
	return w.Create(to, category)
}

// Erase deletes every WAL that exists when it is called. flush must switch to a new WAL and
// return once the records of all earlier ones are durable in tables.
func (w *WALs) Erase(flush func() error) error {
	paths, err := w.retire()
	if err != nil {
		return fmt.Errorf("cannot list the write-ahead log files: %w", err)
	}
	if err := flush(); err != nil {
		return err
	}
	for _, path := range paths {
		if err := w.removeIfPresent(path); err != nil {
			return fmt.Errorf("cannot remove an obsolete write-ahead log file: %w", err)
		}
	}
	return nil
}

// retire withdraws the existing WALs from recycling and returns their paths.
func (w *WALs) retire() (paths []string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names, err := w.List(w.dir)
	for _, name := range names {
		if number, _, ok := wal.ParseLogFilename(name); ok {
			w.retired = max(w.retired, number)
			paths = append(paths, w.PathJoin(w.dir, name))
		}
	}
	return paths, err
}

func (w *WALs) removeIfPresent(path string) error {
	if err := w.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
