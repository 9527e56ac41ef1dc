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
func (n damageRecords) write(name, text string) error {
	f, err := n.fs.Create(n.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("cannot write the file that marks a replica as damaged: %w", err)
	}
	_, err = f.Write([]byte(text))
	if err = errors.Join(err, f.Sync(), f.Close(), n.sync()); err != nil {
		return fmt.Errorf("cannot write the file that marks a replica as damaged: %w", err)
	}
	return nil
}

// read returns a record's text and whether it exists. For an unreadable record, the text is the error.
func (n damageRecords) read(name string) (text string, ok bool) {
	f, err := n.fs.Open(n.path(name))
	if err != nil {
		_, absent := n.fs.Stat(n.path(name))
		return err.Error(), absent == nil
	}
	b, err := io.ReadAll(io.LimitReader(f, maxRecordBytes))
	if err = errors.Join(err, f.Close()); err != nil {
		return err.Error(), true
	}
	return string(b), true
}

// exist reports whether there are any records.
func (n damageRecords) exist() bool {
	names, err := n.fs.List(n.dir)
	return err == nil && len(names) > 0
}

// remove durably deletes a record, if it exists.
func (n damageRecords) remove(name string) error {
	if _, err := n.fs.Stat(n.path(name)); err != nil {
		return nil
	}
	if err := errors.Join(n.fs.Remove(n.path(name)), n.sync()); err != nil {
		return fmt.Errorf("cannot remove the file that marks a replica as damaged: %w", err)
	}
	return nil
}

// path returns the file name of a record.
func (n damageRecords) path(name string) string { return n.fs.PathJoin(n.dir, name) }

// sync syncs the directory.
func (n damageRecords) sync() error {
	dir, err := n.fs.OpenDir(n.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
