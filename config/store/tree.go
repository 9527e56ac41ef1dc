package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"quorumta/internal/fileutil"
)

const (
	privateMode    = 0o600
	workingDirMode = 0o750
)

// confinedDir gives access to the directory and nothing outside it, even through symbolic links. Changes are durable when
// its own methods return.
type confinedDir struct{ *os.Root }

// withConfinedDir calls f with the opened directory.
func (c *WorkingCopy) withConfinedDir(f func(confinedDir) error) error {
	root, err := os.OpenRoot(c.dir)
	if err != nil {
		return err
	}
	return errors.Join(f(confinedDir{root}), root.Close())
}

// exists reports whether there is an entry with this name.
func (t confinedDir) exists(name string) bool {
	_, err := t.Lstat(name)
	return err == nil
}

// makeDir creates a directory and its parents. It fails if one of them is a symbolic link.
func (t confinedDir) makeDir(name string) error {
	if name == "." {
		return nil
	}
	if err := t.makeDir(filepath.Dir(name)); err != nil {
		return err
	}
	if info, err := t.Lstat(name); err == nil && info.IsDir() {
		return nil
	} else if err == nil {
		return fmt.Errorf("%s is a symbolic link or a file, but must be a directory", name)
	}
	if err := t.Mkdir(name, workingDirMode); err != nil {
		return err
	}
	dir, err := t.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(t.chownToDirOwner(dir), dir.Close(), t.syncParent(name))
}

// chownToDirOwner gives a file that root has created to the directory's owner.
func (t confinedDir) chownToDirOwner(f *os.File) error {
	owner, err := t.Stat(".")
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	return fileutil.ChownLike(f, owner)
}

// write creates a file, in place of any that an earlier attempt has left.
func (t confinedDir) write(name string, content io.Reader, mode fs.FileMode) error {
	if err := errors.Join(t.makeDir(filepath.Dir(name)), t.RemoveAll(name)); err != nil {
		return err
	}
	f, err := t.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, privateMode)
	if err != nil {
		return err
	}
	for err == nil { // syncing a large file all at once would stall the Raft log on the same disk
		_, err = io.CopyN(f, content, maxPartBytes)
		if err == nil {
			err = f.Sync()
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, t.chownToDirOwner(f), f.Chmod(mode), f.Sync(), f.Close())
}

// move renames a file.
func (t confinedDir) move(from, to string) error {
	if err := errors.Join(t.makeDir(filepath.Dir(from)), t.makeDir(filepath.Dir(to))); err != nil {
		return err
	}
	if err := t.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(t.syncParent(to), t.syncParent(from))
}

// moveNoReplace is like move, but fails with fs.ErrExist instead of replacing a file.
func (t confinedDir) moveNoReplace(from, to string) error {
	if err := t.makeDir(filepath.Dir(to)); err != nil {
		return err
	}
	switch err := t.Link(from, to); {
	case err == nil:
		return errors.Join(t.Remove(from), t.syncParent(to))
	case t.exists(to):
		return fs.ErrExist
	}
	return t.move(from, to) // some file systems have no hard links
}

// syncParent syncs the directory that contains name.
func (t confinedDir) syncParent(name string) error {
	return fileutil.SyncDir(filepath.Join(t.Name(), filepath.Dir(name)))
}

// list returns the paths of up to limit files below a directory, which may be missing.
func (t confinedDir) list(dir string, limit int) (names []string) {
	_ = fs.WalkDir(t.FS(), dir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		if len(names) == limit {
			return fs.SkipAll
		}
		if err == nil && !e.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// saveEdit moves the file at location to the saved edits, as the edit of name, and returns its new path.
func (t confinedDir) saveEdit(location, name string, now time.Time) (string, error) {
	stamp := now.UTC().Format("20060102T150405Z")
	target := filepath.Join(SavedEditsDir, stamp, name)
	for i := 2; t.exists(target); i++ {
		target = filepath.Join(SavedEditsDir, fmt.Sprint(stamp, "-", i), name)
	}
	return target, t.move(location, target)
}

// checkWritable returns an error unless files can be moved into a directory, which may be missing.
func (t confinedDir) checkWritable(dir string) error {
	for dir != "." && !t.exists(dir) {
		dir = filepath.Dir(dir)
	}
	if err := t.makeDir(dir); err != nil { // only rejects symbolic links
		return err
	}
	const writeAndSearch = 0o3
	if err := syscall.Access(filepath.Join(t.Name(), dir), writeAndSearch); err != nil {
		return fmt.Errorf("%w; make its directory writable by the node's user", err)
	}
	return nil
}
