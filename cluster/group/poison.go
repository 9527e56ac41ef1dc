package group

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// EntryPanicError reports that applying an entry panicked (PROTOCOL 22). Every replica stops at that entry until it is
// skipped.
type EntryPanicError struct {
	Index uint64
	Path  string // where the entry was saved, or ""
	Panic any
}

// Error implements error.
func (e *EntryPanicError) Error() string {
	text := fmt.Sprintf("entry %d: internal error while applying it: %v", e.Index, e.Panic)
	if e.Path != "" {
		text += "; the entry is in " + e.Path
	}
	return text
}

// NewPoisonSaver returns a function that saves an entry in dir as SHARD-INDEX.bin and returns the file's path.
func NewPoisonSaver(fs vfs.FS, dir string) func(shard uint16, index uint64, data []byte) (string, error) {
	return func(shard uint16, index uint64, data []byte) (string, error) {
		if err := fs.MkdirAll(dir, 0o700); err != nil {
			return "", fmt.Errorf("cannot save a copy of the log entry: %w", err)
		}
		path := fs.PathJoin(dir, fmt.Sprintf("%d-%d.bin", shard, index))
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return "", fmt.Errorf("cannot save a copy of the log entry: %w", err)
		}
		_, err = f.Write(bytes.Clone(data)) // a vfs.File may modify its argument
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return "", fmt.Errorf("cannot save a copy of the log entry: %w", err)
		}
		return path, nil
	}
}
