package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Take gives the owner a folder of root's with all of root's in it. A folder that is
// another's, or that others may write to, stays as it is with everything below it:
// what stands there may be a link to anything.
func (o Owner) Take(dir string) error { return o.TakeIn(dir, ".") }

// TakeIn gives the owner what is in a folder by these names, as Take does. The folder may
// be another's: nothing outside of it is given away.
func (o Owner) TakeIn(dir string, names ...string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, name := range names {
		if err := o.take(root, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Of is whose a file or a folder is.
func Of(path string) (Owner, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Owner{}, err
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Owner{}, fmt.Errorf("%s: cannot determine the file's owner on this system", path)
	}
	return Owner{uid: int(s.Uid), gid: int(s.Gid), groups: []int{int(s.Gid)}}, nil
}

func (o Owner) take(root *os.Root, name string) error {
	const others = 0o022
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
	case !info.IsDir() || info.Mode().Perm()&others != 0:
		return nil
	}
	entries, err := fs.ReadDir(root.FS(), name)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		errs = append(errs, o.take(root, filepath.Join(name, e.Name())))
	}
	// The folder comes last: until then nobody else writes there.
	return errors.Join(append(errs, root.Lchown(name, o.uid, o.gid))...)
}
