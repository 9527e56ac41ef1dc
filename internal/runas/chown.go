package runas

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Chown recursively changes the owner of a root-owned directory and of root's files in it. It skips directories
// that belong to another user or that others can write to, since they may contain links to anything.
func (o User) Chown(dir string) error { return o.ChownEntries(dir, ".") }

// ChownEntries is like Chown for the named entries of dir. dir may belong to another user; nothing outside it is
// changed.
func (o User) ChownEntries(dir string, names ...string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, name := range names {
		if err := o.chownTree(root, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// FileOwner returns the owner of a file or directory.
func FileOwner(path string) (User, error) {
	info, err := os.Stat(path)
	if err != nil {
		return User{}, err
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return User{}, fmt.Errorf("%s: cannot determine the file's owner on this system", path)
	}
	return User{uid: int(s.Uid), gid: int(s.Gid), groups: []int{int(s.Gid)}}, nil
}

// chownTree changes the owner of name and its contents, under the conditions described at Chown.
func (o User) chownTree(root *os.Root, name string) error {
	const writableByOthers = 0o022
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case !ok || s.Uid != 0:
		return nil
	case info.Mode().IsRegular() && s.Nlink == 1, info.Mode().Type() == fs.ModeSocket:
		return root.Lchown(name, o.uid, o.gid)
	case !info.IsDir() || info.Mode().Perm()&writableByOthers != 0:
		return nil
	}
	entries, err := fs.ReadDir(root.FS(), name)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		errs = append(errs, o.chownTree(root, filepath.Join(name, e.Name())))
	}
	// Change the directory last, so that nobody else can write to it until then.
	return errors.Join(append(errs, root.Lchown(name, o.uid, o.gid))...)
}
