package filesystem

import (
	"bufio"
	"errors"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// lastWords is how long a write of a blob file that has failed is held: the node
// is being stopped for it, and Pebble v2.1.7 panics when it is told at the
// file's end (blob.FileWriter.Close aborts what it has just finished).
const lastWords = 10 * time.Second

// blobWrite is how much of a blob file is written at once, in bytes. Pebble writes each
// value by itself, in two pieces.
const blobWrite = 256 << 10

// ReportBlobs is the file system, which writes blob files in large pieces, and reports
// writes of them that fail before Pebble is told.
func ReportBlobs(fs vfs.FS, failed func(error)) vfs.FS { return blobs{fs, failed} }

type blobs struct {
	vfs.FS
	failed func(error)
}

// Create implements vfs.FS.
func (b blobs) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := b.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return f, err
	}
	return blob{f, bufio.NewWriterSize(f, blobWrite), b.failed}, nil
}

// Unwrap implements vfs.FS.
func (b blobs) Unwrap() vfs.FS { return b.FS }

// blob is a blob file that is being written.
type blob struct {
	vfs.File
	out    *bufio.Writer
	failed func(error)
}

// Write implements vfs.File.
func (b blob) Write(p []byte) (int, error) {
	n, err := b.out.Write(p)
	return n, b.report(err)
}

// Sync implements vfs.File.
func (b blob) Sync() error { return b.flushThen(b.File.Sync) }

// SyncData implements vfs.File.
func (b blob) SyncData() error { return b.flushThen(b.File.SyncData) }

// SyncTo implements vfs.File.
func (b blob) SyncTo(length int64) (fullSync bool, err error) {
	if err := b.report(b.out.Flush()); err != nil {
		return false, err
	}
	return b.File.SyncTo(length)
}

// Close implements vfs.File.
func (b blob) Close() error { return b.flushThen(b.File.Close) }

// flushThen writes what waits, and does the act even if that fails.
func (b blob) flushThen(act func() error) error { return b.report(errors.Join(b.out.Flush(), act())) }

func (b blob) report(err error) error {
	if err != nil {
		b.failed(err)
		time.Sleep(lastWords)
	}
	return err
}
