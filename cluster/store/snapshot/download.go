package snapshot

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Download writes the chunks of a stream to a file. It is used by one goroutine and ends with Finish, Close or
// Remove.
type Download struct {
	fs           vfs.FS
	path         string
	manifest     *Manifest
	file         vfs.File // nil once closed
	storedChunks int      // number of leading chunks in the file
	size         int64    // their total size
}

// ResumeDownload opens or creates the download file and determines which chunks it already has. Data left by an
// interrupted transfer or a crash is trusted only if its digest matches.
func ResumeDownload(fs vfs.FS, path string, m *Manifest) (*Download, error) {
	d := &Download{fs: fs, path: path, manifest: m}
	if err := d.open(); err != nil {
		return nil, fmt.Errorf("cannot resume the snapshot download: %w", err)
	}
	return d, nil
}

// open opens the file and counts the leading chunks that match the manifest.
func (d *Download) open() error {
	info, err := d.fs.Stat(d.path)
	if err == nil && info.Size() > d.manifest.Size() {
		// The file is from another stream, and overwriting would not shorten it.
		if err := d.fs.Remove(d.path); err != nil {
			return err
		}
	}
	d.file, err = d.fs.OpenReadWrite(d.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for _, c := range d.manifest.Chunks {
		b := make([]byte, c.Size)
		_, err := d.file.ReadAt(b, d.size)
		if errors.Is(err, io.EOF) || (err == nil && sha256.Sum256(b) != c.Digest) {
			return nil
		}
		if err != nil {
			return errors.Join(err, d.file.Close())
		}
		d.storedChunks++
		d.size += c.Size
	}
	return nil
}

// Next returns the index of the next chunk to fetch. ok is false if the download is complete.
func (d *Download) Next() (i int, ok bool) {
	return d.storedChunks, d.storedChunks < len(d.manifest.Chunks)
}

// Add writes the chunk requested by Next. It fails with ErrInvalidTransfer if b does not match the manifest, and the chunk
// must then be fetched again.
func (d *Download) Add(b []byte) error {
	i, ok := d.Next()
	if !ok {
		return fmt.Errorf("%w: an extra chunk arrived after the download was complete", ErrInvalidTransfer)
	}
	c := d.manifest.Chunks[i]
	if int64(len(b)) != c.Size || sha256.Sum256(b) != c.Digest {
		return fmt.Errorf("%w: chunk %d does not match the snapshot's manifest", ErrInvalidTransfer, i)
	}
	if _, err := d.file.WriteAt(b, d.size); err != nil {
		return fmt.Errorf("cannot write snapshot chunk %d to %s: %w", i, d.path, err)
	}
	// Sync incrementally, because one large sync at the end would delay the log's syncs.
	if _, err := d.file.SyncTo(d.size + c.Size); err != nil {
		return fmt.Errorf("cannot flush %s to disk: %w", d.path, err)
	}
	d.storedChunks++
	d.size += c.Size
	return nil
}

// Finish syncs and closes the file, which must have all chunks. It is idempotent. An I/O error means that the
// disk cannot be trusted.
func (d *Download) Finish() error {
	if i, ok := d.Next(); ok {
		return fmt.Errorf("%w: chunk %d is missing", ErrInvalidTransfer, i)
	}
	if d.file == nil {
		return nil
	}
	f := d.file
	d.file = nil
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("cannot flush %s to disk: %w", d.path, err)
	}
	return nil
}

// Close closes the file and keeps it for a later ResumeDownload. After Finish it does nothing.
func (d *Download) Close() error {
	if d.file == nil {
		return nil
	}
	f := d.file
	d.file = nil
	return f.Close()
}
