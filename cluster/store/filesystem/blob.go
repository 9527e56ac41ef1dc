package filesystem

import (
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blobFailureDelay is how long a failed blob file write is blocked, while the node shuts down. Pebble v2.1.7
// panics on an error at the end of the file, because blob.FileWriter.Close aborts a file that it has just
// finished.
const blobFailureDelay = 10 * time.Second

// ReportBlobs returns a file system that calls failed when writing a blob file fails, before Pebble sees the
// error.
func ReportBlobs(fs vfs.FS, failed func(error)) vfs.FS { return blobReportingFS{fs, failed} }

type blobReportingFS struct {
	vfs.FS
	failed func(error)
}

// Create implements vfs.FS.
func (b blobReportingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := b.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return f, err
	}
	return reportingBlobFile{f, b.failed}, nil
}

// Unwrap implements vfs.FS.
func (b blobReportingFS) Unwrap() vfs.FS { return b.FS }

// reportingBlobFile is a blob file that is being written.
type reportingBlobFile struct {
	vfs.File
	failed func(error)
}

// Write implements vfs.File.
func (b reportingBlobFile) Write(p []byte) (int, error) {
	n, err := b.File.Write(p)
	return n, b.report(err)
}

// Sync implements vfs.File.
func (b reportingBlobFile) Sync() error { return b.report(b.File.Sync()) }

// SyncData implements vfs.File.
func (b reportingBlobFile) SyncData() error { return b.report(b.File.SyncData()) }

// Close implements vfs.File.
func (b reportingBlobFile) Close() error { return b.report(b.File.Close()) }

// report passes a non-nil err to the callback and sleeps for blobFailureDelay. It returns err.
func (b reportingBlobFile) report(err error) error {
	if err != nil {
		b.failed(err)
		time.Sleep(blobFailureDelay)
	}
	return err
}
