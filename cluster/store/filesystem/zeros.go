package filesystem

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// The number of zero bytes written ahead equals the size of the WAL, but lies between minZeroFillBytes and step.
	minZeroFillBytes = 32 << 10
	maxZeroFillBytes = 1 << 20
	// pageSize is the size of each write. The page cache marks a larger unit as dirty when any part of it is
	// written.
	pageSize = 4 << 10
)

// ZeroFillWALs returns a file system that writes zeros ahead of the end of each new WAL. Syncing existing bytes
// takes one disk write, whereas a growing file also needs an inode or journal write and takes at least 50%
// longer. Pebble stops reading a WAL at the zeros. It recycles WALs, so this matters only for the first two or
// three after a start.
func ZeroFillWALs(fs vfs.FS) vfs.FS { return zeroFillingFS{fs} }

type zeroFillingFS struct{ vfs.FS }

// Unwrap implements vfs.FS.
func (fs zeroFillingFS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs zeroFillingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return &walFile{File: f}, nil
}

// walFile is a newly created WAL. It is written by one goroutine at a time.
type walFile struct {
	vfs.File
	end       int64 // end of the written data
	zeroedEnd int64 // file size, including the zeros
}

// Write implements vfs.File.
func (f *walFile) Write(b []byte) (int, error) {
	if next := f.end + int64(len(b)); next > f.zeroedEnd {
		f.extend(next)
	}
	n, err := f.File.Write(b)
	f.end += int64(n)
	return n, err
}

// extend writes zeros from the first page boundary at or after from. Errors are ignored, since they only make
// syncs slower.
func (f *walFile) extend(from int64) {
	f.zeroedEnd = from + min(max(from, minZeroFillBytes), maxZeroFillBytes)
	zeros := make([]byte, pageSize)
	for offset := (from + pageSize - 1) &^ (pageSize - 1); offset < f.zeroedEnd; offset += pageSize {
		if _, err := f.WriteAt(zeros, offset); err != nil {
			return
		}
	}
}
