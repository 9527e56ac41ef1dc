package snapshot

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/filesystem"
)

// incomingData writes and verifies a snapshot's data as it arrives. It is used by one goroutine and ends with
// Finish or Cancel.
type incomingData struct {
	dir    *snapshotDir
	path   string
	size   int64
	file   vfs.File       // nil after Finish
	pipe   *io.PipeWriter // nil after AwaitVerification
	result chan error
}

// Receive creates the data file of snapshot id. verify runs on its own goroutine and reads the data as it
// arrives, until the end or an error.
func (d *snapshotDir) Receive(id string, verify func(io.Reader) error) (*incomingData, error) {
	path := d.file(id + dataSuffix)
	f, err := d.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("cannot store the incoming snapshot: %w", err)
	}
	r, w := io.Pipe()
	in := &incomingData{
		dir:  d,
		path: path,
		// Sync incrementally, because one large sync at the end would delay the log's syncs.
		file:   vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 1 << 20}),
		pipe:   w,
		result: make(chan error, 1),
	}
	go func() {
		err := verify(r)
		r.CloseWithError(err)
		in.result <- err
	}()
	return in, nil
}

// Write implements io.Writer. It fails as soon as verify does.
func (in *incomingData) Write(b []byte) (int, error) {
	// Verify first, because the file's Write may modify b.
	if _, err := in.pipe.Write(b); err != nil {
		return 0, fmt.Errorf("cannot store the incoming snapshot: %w", err)
	}
	n, err := in.file.Write(b)
	in.size += int64(n)
	if err != nil {
		return n, fmt.Errorf("cannot store the incoming snapshot: %w", err)
	}
	return n, nil
}

// AwaitVerification ends the input, waits for verification, and returns the data's length.
func (in *incomingData) AwaitVerification() (int64, error) {
	_ = in.pipe.Close() // never fails
	in.pipe = nil
	if err := <-in.result; err != nil {
		return 0, fmt.Errorf("cannot store the incoming snapshot: %w", err)
	}
	return in.size, nil
}

// Finish syncs and closes the data file. It must follow AwaitVerification. An error means that the disk cannot be
// trusted.
func (in *incomingData) Finish() error {
	f := in.file
	in.file = nil
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("cannot flush the snapshot to disk: %w", err)
	}
	return filesystem.SyncDir(in.dir.fs, in.dir.path)
}

// Cancel stops verification and deletes the data file.
func (in *incomingData) Cancel() error {
	if in.pipe != nil {
		_ = in.pipe.CloseWithError(io.ErrUnexpectedEOF) // never fails
		<-in.result
	}
	var err error
	if in.file != nil {
		err = in.file.Close()
	}
	return errors.Join(err, in.dir.fs.Remove(in.path))
}
