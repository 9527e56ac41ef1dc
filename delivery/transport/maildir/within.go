package maildir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"quorumta/delivery/transport/local"
)

// within runs f with a recipient's Maildir open, with the rights of the mailboxes'
// owner, and never with root's. It is made where it is missing. Whoever reads mail there
// may have put links into it: those that lead out of it are not followed.
func (c *conn) within(box string, f func(*os.Root) error) error {
	if c.o.Owner.Name == "" && c.o.Owner.UID() == 0 {
		return asKeeper(box, f)
	}
	return c.o.Owner.Do(func() error {
		if err := makeFolder(box); err != nil {
			return err
		}
		if err := rootsLink(box); err != nil {
			return err
		}
		root, err := os.OpenRoot(box)
		if err != nil {
			return err
		}
		defer func() { _ = root.Close() }()
		return f(root)
	})
}

// rootsLink fails where a link has the mailbox's place that another user than root
// has put there: only an administrator has mail go elsewhere.
func rootsLink(box string) error {
	info, err := os.Lstat(box)
	if err != nil || info.Mode().Type() != fs.ModeSymlink {
		return err
	}
	if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Uid == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s is a symbolic link that root does not own, so it is not followed; run chown -h root on it if it is trusted", local.ErrSetup, box)
}

// makeFolder makes a folder where it is missing, and those above it, so that they
// survive the loss of power.
func makeFolder(path string) error {
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	above := filepath.Dir(path)
	if err := makeFolder(above); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncNames(os.Open(above))
}

// syncFolder has the names in a folder of a mailbox survive the loss of power.
func syncFolder(root *os.Root, name string) error { return syncNames(root.Open(name)) }

func syncNames(d *os.File, err error) error {
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// openFile opens a file of a mailbox that is one: whatever else has its name, such as
// a pipe that nobody reads, holds nobody up.
func openFile(root *os.Root, name string, flag int) (*os.File, error) {
	f, err := root.OpenFile(name, flag|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = f.Close()
		return nil, fmt.Errorf("%s is not a regular file: %w", name, errors.Join(err, fs.ErrInvalid))
	}
	return f, nil
}
