package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store"
)

// copyDir is the subdirectory for a working copy of the stores. Opening a store writes to it, and replaying
// its log changes the state.
const copyDir = "copied"

// storeCopy is a copy of a stopped node's stores. It locks the originals, so the node cannot start.
type storeCopy struct {
	// store is nil until read opens it, and after a failure.
	store        *store.Store
	dataDir, dir string
	locks        []io.Closer
	// missing is the error for a database whose directory is lost, or nil.
	missing error
}

// openStoreCopy locks the stores of a data directory. They are copied when they are first read.
func openStoreCopy(dataDir string) (_ *storeCopy, err error) {
	l := &storeCopy{dataDir: dataDir, dir: filepath.Join(dataDir, copyDir)}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.removeAndUnlock())
		}
	}()
	for _, name := range []string{"log", "state"} {
		if _, err := os.Lstat(filepath.Join(dataDir, name)); err != nil {
			l.missing = err // the other database may still have mail
			continue
		}
		lock, err := pebble.LockDirectory(filepath.Join(dataDir, name), vfs.Default)
		if err != nil {
			return nil, fmt.Errorf("cannot lock %s; stop the node first if it is running: %w", dataDir, err)
		}
		l.locks = append(l.locks, lock)
	}
	if len(l.locks) == 0 {
		return nil, fmt.Errorf("no data to recover; check the \"data\" setting in the configuration: %w", l.missing)
	}
	return l, nil
}

// open copies and opens the stores. Immutable files, which are most of the data, are hard-linked if possible.
// The damage records are left out, so that the store does not refuse a replica that may still be readable.
func (c *storeCopy) open() (err error) {
	if c.missing != nil { // the store would create an empty database in its place
		return fmt.Errorf("one of the node's databases is missing: %w", c.missing)
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return fmt.Errorf("cannot remove the working copy left by an earlier attempt: %w", err)
	}
	for _, name := range []string{"log", "state", "bulk", "snapshots", "marks"} {
		if err := copyTree(filepath.Join(c.dataDir, name), filepath.Join(c.dir, name)); err != nil {
			return fmt.Errorf("cannot copy the node's data: %w", err)
		}
	}
	c.store, err = openStore(c.dir)
	return err
}

// read calls f with the open copy. Damage makes a store panic and fail permanently, so read converts the panic to
// an error, and the next call gets a new copy.
func (c *storeCopy) read(f func(*store.Store) error) (err error) {
	if c.store == nil {
		if err := c.open(); err != nil {
			return err
		}
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("cannot read the replica: %v", p)
		}
		if c.store.Err() != nil {
			_ = c.store.Close() // repeats the failure
			c.store = nil
		}
	}()
	return f(c.store)
}

// remove deletes the copy but keeps the locks.
func (c *storeCopy) remove() error {
	if len(c.locks) == 0 { // the directory belongs to another process
		return nil
	}
	var err error
	if c.store != nil {
		err = c.store.Close()
		c.store = nil
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// removeAndUnlock deletes the copy and lets the node start again.
func (c *storeCopy) removeAndUnlock() error {
	err := c.remove()
	for _, lock := range c.locks {
		err = errors.Join(err, lock.Close())
	}
	c.locks = nil
	return err
}

// copyTree copies a directory tree, if it exists.
func copyTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && path == from {
			return nil
		}
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		name = filepath.Join(to, name)
		switch {
		case e.IsDir():
			return os.MkdirAll(name, 0o700)
		case e.Name() == "LOCK": // closing it would release our lock
			return nil
		case isImmutable(name) && os.Link(path, name) == nil:
			return nil
		}
		return copyFile(path, name)
	})
}

// isImmutable reports whether a store file is never modified after it is written.
func isImmutable(name string) bool {
	ext := filepath.Ext(name)
	return ext == ".sst" || ext == ".blob" || ext == ".bulk"
}

// copyFile copies a file to a new path, which must not exist.
func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
