package filesystem

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blobFailureDelay is how long a failed blob file write is blocked, because Pebble retries it at once.
const blobFailureDelay = 10 * time.Second

// ErrUnfinishedBlob marks a failure at the end of a blob file. Pebble v2.1.7 panics on such an error, because
// blob.FileWriter.Close aborts a file that it has just finished. The failed call therefore never returns, and
// the database cannot be closed.
var ErrUnfinishedBlob = errors.New("cannot finish a blob file")

// ReportBlobErrors returns a file system that calls failed when writing a blob file fails, before Pebble sees the
// error. See also ErrUnfinishedBlob.
func ReportBlobErrors(fs vfs.FS, failed func(error)) vfs.FS { return blobReportingFS{fs, failed} }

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

// report passes a non-nil err to the callback, and returns it after blobFailureDelay if Pebble can handle it.
func (b reportingBlobFile) report(err error) error {
	if err == nil {
		return nil
	}
	if calledFromFinish() {
		b.failed(fmt.Errorf("%w: %w", ErrUnfinishedBlob, err))
		select {}
	}
	b.failed(err)
	time.Sleep(blobFailureDelay)
	return err
}

// calledFromFinish reports whether Pebble's Writable.Finish is among the callers. Nothing else distinguishes the last
// write to a file from the others.
func calledFromFinish() bool {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasSuffix(frame.Function, "Writable).Finish") {
			return true
		}
	}
	return false
}
