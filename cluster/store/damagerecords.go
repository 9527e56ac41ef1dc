package store

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// maxRecordBytes is the maximum number of bytes read from a record.
const maxRecordBytes = 4096

// damageRecords is an existing directory of short files that describe damage for the next start of the
// process. It is safe for concurrent use.
type damageRecords struct {
	fs  vfs.FS
	dir string
}

// write durably stores a record.
func (d damageRecords) write(name, text string) error {
	f, err := d.fs.Create(d.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("cannot write the file that marks a replica as damaged: %w", err)
	}
	_, err = f.Write([]byte(text))
	err = errors.Join(err, f.Sync(), f.Close(), d.sync())
	if err != nil {
		return fmt.Errorf("cannot write the file that marks a replica as damaged: %w", err)
	}
	return nil
}

// read returns a record's text and whether it exists. For an unreadable record, the text is the error.
func (d damageRecords) read(name string) (text string, ok bool) {
	f, err := d.fs.Open(d.path(name))
	if err != nil {
		_, absent := d.fs.Stat(d.path(name))
		return err.Error(), absent == nil
	}
	b, err := io.ReadAll(io.LimitReader(f, maxRecordBytes))
	err = errors.Join(err, f.Close())
	if err != nil {
		return err.Error(), true
	}
	return string(b), true
}

// exist reports whether there are any records.
func (d damageRecords) exist() bool {
	names, err := d.fs.List(d.dir)
	return err == nil && len(names) > 0
}

// remove durably deletes a record, if it exists.
func (d damageRecords) remove(name string) error {
	if _, err := d.fs.Stat(d.path(name)); err != nil {
		return nil
	}
	if err := errors.Join(d.fs.Remove(d.path(name)), d.sync()); err != nil {
		return fmt.Errorf("cannot remove the file that marks a replica as damaged: %w", err)
	}
	return nil
}

// path returns the file name of a record.
func (d damageRecords) path(name string) string { return d.fs.PathJoin(d.dir, name) }

// sync syncs the directory.
func (d damageRecords) sync() error {
	dir, err := d.fs.OpenDir(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
