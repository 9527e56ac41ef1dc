package index

import "github.com/cockroachdb/pebble/v2/vfs"

// errorHidingFS wraps the index's file system and hides write errors from Pebble, which would exit the process or retry
// forever. Errors go to failed instead, and the index is then deleted and rebuilt.
type errorHidingFS struct {
	vfs.FS
	onError func(error)
}

// Unwrap implements vfs.FS.
func (d errorHidingFS) Unwrap() vfs.FS { return d.FS }

// wrapFile wraps a newly opened file to hide its errors. If opening failed, it substitutes an in-memory file.
func (d errorHidingFS) wrapFile(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		d.onError(err)
		f, err = vfs.NewMem().Create("lost", vfs.WriteCategoryUnspecified)
		if err != nil {
			return nil, err
		}
	}
	return errorHidingFile{f, d.onError}, nil
}

// Create implements vfs.FS.
func (d errorHidingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrapFile(d.FS.Create(name, c))
}

// ReuseForWrite implements vfs.FS.
func (d errorHidingFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrapFile(d.FS.ReuseForWrite(from, to, c))
}

// OpenDir implements vfs.FS.
func (d errorHidingFS) OpenDir(name string) (vfs.File, error) { return d.wrapFile(d.FS.OpenDir(name)) }

// Rename implements vfs.FS.
func (d errorHidingFS) Rename(from, to string) error {
	d.onError(d.FS.Rename(from, to))
	return nil
}

// Link implements vfs.FS.
func (d errorHidingFS) Link(from, to string) error {
	d.onError(d.FS.Link(from, to))
	return nil
}

// errorHidingFile is a file that passes its write errors to failed instead of returning them.
type errorHidingFile struct {
	vfs.File
	onError func(error)
}

// Write implements vfs.File.
func (o errorHidingFile) Write(p []byte) (int, error) {
	_, err := o.File.Write(p)
	o.onError(err)
	return len(p), nil
}

// Sync implements vfs.File.
func (o errorHidingFile) Sync() error {
	o.onError(o.File.Sync())
	return nil
}

// SyncData implements vfs.File.
func (o errorHidingFile) SyncData() error {
	o.onError(o.File.SyncData())
	return nil
}

// SyncTo implements vfs.File.
func (o errorHidingFile) SyncTo(length int64) (bool, error) {
	full, err := o.File.SyncTo(length)
	o.onError(err)
	return full, nil
}

// Preallocate implements vfs.File.
func (o errorHidingFile) Preallocate(offset, length int64) error {
	o.onError(o.File.Preallocate(offset, length))
	return nil
}

// Close implements vfs.File.
func (o errorHidingFile) Close() error {
	o.onError(o.File.Close())
	return nil
}
