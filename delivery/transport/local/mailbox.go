package local

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// withMailbox opens a Maildir, creating it if necessary, and runs f on it as the mailbox owner. With no user
// configured, it never runs f as root. The mailbox's user may have planted symbolic links; those that lead
// outside it are not followed.
func (c *maildirConn) withMailbox(box string, f func(*os.Root) error) error {
	if c.o.Owner.Name == "" && c.o.Owner.UID() == 0 {
		return asMailboxOwner(box, f)
	}
	return c.o.Owner.Do(func() error {
		if err := mkdirAllSynced(box); err != nil {
			return err
		}
		if err := checkSymlinkOwner(box); err != nil {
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

// checkSymlinkOwner fails if box is a symbolic link that root does not own. Only an administrator may redirect
// mail.
func checkSymlinkOwner(box string) error {
	info, err := os.Lstat(box)
	if err != nil || info.Mode().Type() != fs.ModeSymlink {
		return err
	}
	if s, ok := info.Sys().(*syscall.Stat_t); ok && s.Uid == 0 {
		return nil
	}
	return fmt.Errorf("%w: the symbolic link %s was not followed because root does not own it; if you trust the link, run \"chown -h root\" on it", errMisconfigured, box)
}

// mkdirAllSynced creates a directory and its parents if they are missing, and syncs them so that they survive
// power loss.
func mkdirAllSynced(path string) error {
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(path)
	if err := mkdirAllSynced(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncAndClose(os.Open(parent))
}

// syncDirIn syncs a directory of a mailbox, so that its entries survive power loss.
func syncDirIn(root *os.Root, name string) error { return syncAndClose(root.Open(name)) }

// syncAndClose syncs and closes d. It takes the results of an Open call, and returns err if that failed.
func syncAndClose(d *os.File, err error) error {
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// openRegularFile opens a file in a mailbox and fails unless it is a regular file. It does not block on a FIFO
// of that name.
func openRegularFile(root *os.Root, name string, flag int) (*os.File, error) {
	f, err := root.OpenFile(name, flag|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = f.Close()
		return nil, fmt.Errorf("%s in the mailbox must be a regular file: %w", name, cmp.Or(err, fs.ErrInvalid))
	}
	return f, nil
}
