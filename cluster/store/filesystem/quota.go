package filesystem

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// quotaFS makes an exhausted quota look like a full disk, the only condition that vfs.OnDiskFull detects.
type quotaFS struct{ vfs.FS }

// quotaToENOSPC converts EDQUOT to ENOSPC and returns other errors unchanged.
func quotaToENOSPC(err error) error {
	if errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("the disk quota is used up: %w", syscall.ENOSPC)
	}
	return err
}

// wrapQuotaFile applies quotaToENOSPC to the result of an open and to the file's later writes.
func wrapQuotaFile(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, quotaToENOSPC(err)
	}
	return quotaFile{f}, nil
}

// Unwrap implements vfs.FS.
func (q quotaFS) Unwrap() vfs.FS { return q.FS }

// Create implements vfs.FS.
func (q quotaFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return wrapQuotaFile(q.FS.Create(name, c))
}

// OpenReadWrite implements vfs.FS.
func (q quotaFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return wrapQuotaFile(q.FS.OpenReadWrite(name, c, o...))
}

// ReuseForWrite implements vfs.FS.
func (q quotaFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return wrapQuotaFile(q.FS.ReuseForWrite(from, to, c))
}

// Link implements vfs.FS.
func (q quotaFS) Link(from, to string) error { return quotaToENOSPC(q.FS.Link(from, to)) }

// Rename implements vfs.FS.
func (q quotaFS) Rename(from, to string) error { return quotaToENOSPC(q.FS.Rename(from, to)) }

// MkdirAll implements vfs.FS.
func (q quotaFS) MkdirAll(dir string, perm os.FileMode) error {
	return quotaToENOSPC(q.FS.MkdirAll(dir, perm))
}

// quotaFile is a file that is written under a quota.
type quotaFile struct{ vfs.File }

// Write implements vfs.File.
func (f quotaFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, quotaToENOSPC(err)
}

// WriteAt implements vfs.File.
func (f quotaFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	return n, quotaToENOSPC(err)
}

// Preallocate implements vfs.File.
func (f quotaFile) Preallocate(offset, length int64) error {
	return quotaToENOSPC(f.File.Preallocate(offset, length))
}

// Sync implements vfs.File.
func (f quotaFile) Sync() error { return quotaToENOSPC(f.File.Sync()) }

// SyncData implements vfs.File.
func (f quotaFile) SyncData() error { return quotaToENOSPC(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f quotaFile) SyncTo(length int64) (bool, error) {
	whole, err := f.File.SyncTo(length)
	return whole, quotaToENOSPC(err)
}
