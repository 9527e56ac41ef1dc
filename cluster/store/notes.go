package store

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// maxRecordBytes is the maximum number of bytes read from a record.
const longestNote = 4096

// damageRecords is an existing directory of short files that describe damage for the next start of the
// process. It is safe for concurrent use.
type notes struct {
	fs  vfs.FS
	dir string
}

// write durably stores a record.
func (n notes) write(name, text string) error {
	f, err := n.fs.Create(n.file(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("write note: %w", err)
	}
	_, err = f.Write([]byte(text))
	if err = errors.Join(err, f.Sync(), f.Close(), n.sync()); err != nil {
		return fmt.Errorf("write note: %w", err)
	}
	return nil
}

// read returns a record's text and whether it exists. For an unreadable record, the text is the error.
func (n notes) read(name string) (text string, ok bool) {
	f, err := n.fs.Open(n.file(name))
	if err != nil {
		_, absent := n.fs.Stat(n.file(name))
		return err.Error(), absent == nil
	}
	b, err := io.ReadAll(io.LimitReader(f, longestNote))
	if err = errors.Join(err, f.Close()); err != nil {
		return err.Error(), true
	}
	return string(b), true
}

// exist reports whether there are any records.
func (n notes) exist() bool {
	names, err := n.fs.List(n.dir)
	return err == nil && len(names) > 0
}

// remove durably deletes a record, if it exists.
func (n notes) remove(name string) error {
	if _, err := n.fs.Stat(n.file(name)); err != nil {
		return nil
	}
	if err := errors.Join(n.fs.Remove(n.file(name)), n.sync()); err != nil {
		return fmt.Errorf("remove note: %w", err)
	}
	return nil
}

// path returns the file name of a record.
func (n notes) file(name string) string { return n.fs.PathJoin(n.dir, name) }

// sync syncs the directory.
func (n notes) sync() error {
	dir, err := n.fs.OpenDir(n.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
