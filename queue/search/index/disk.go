package index

import "github.com/cockroachdb/pebble/v2/vfs"

// disk wraps the index's file system and hides write errors from Pebble, which would exit the process or retry
// forever. Errors go to failed instead, and the index is then deleted and rebuilt.
type disk struct {
	vfs.FS
	failed func(error)
}

// Unwrap implements vfs.FS.
func (d disk) Unwrap() vfs.FS { return d.FS }

// wrapFile wraps a newly opened file to hide its errors. If opening failed, it substitutes an in-memory file.
func (d disk) wrapFile(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		d.failed(err)
		f, err = vfs.NewMem().Create("lost", vfs.WriteCategoryUnspecified)
		if err != nil {
			return nil, err
		}
	}
	return output{f, d.failed}, nil
}

// Create implements vfs.FS.
func (d disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrapFile(d.FS.Create(name, c))
}

// ReuseForWrite implements vfs.FS.
func (d disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrapFile(d.FS.ReuseForWrite(from, to, c))
}

// OpenDir implements vfs.FS.
func (d disk) OpenDir(name string) (vfs.File, error) { return d.wrapFile(d.FS.OpenDir(name)) }

// Rename implements vfs.FS.
func (d disk) Rename(from, to string) error {
	d.failed(d.FS.Rename(from, to))
	return nil
}

// Link implements vfs.FS.
func (d disk) Link(from, to string) error {
	d.failed(d.FS.Link(from, to))
	return nil
}

// output is a file that passes its write errors to failed instead of returning them.
type output struct {
	vfs.File
	failed func(error)
}

// Write implements vfs.File.
func (o output) Write(p []byte) (int, error) {
	_, err := o.File.Write(p)
	o.failed(err)
	return len(p), nil
}

// Sync implements vfs.File.
func (o output) Sync() error {
	o.failed(o.File.Sync())
	return nil
}

// SyncData implements vfs.File.
func (o output) SyncData() error {
	o.failed(o.File.SyncData())
	return nil
}

// SyncTo implements vfs.File.
func (o output) SyncTo(length int64) (bool, error) {
	full, err := o.File.SyncTo(length)
	o.failed(err)
	return full, nil
}

// Preallocate implements vfs.File.
func (o output) Preallocate(offset, length int64) error {
	o.failed(o.File.Preallocate(offset, length))
	return nil
}

// Close implements vfs.File.
func (o output) Close() error {
	o.failed(o.File.Close())
	return nil
}
