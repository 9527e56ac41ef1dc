package mbox

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/delivery/transport/local"
	"quorumta/delivery/transport/owner"
)

// errLocked: another program has the mailbox.
var errLocked = errors.New("the mailbox is locked by another program")

// stale is when a file that locks a mailbox counts no more, as in Debian's liblockfile.
const stale = 5 * time.Minute

// mailbox is one that is open and locked.
type mailbox struct {
	path string
	who  owner.Owner
	mode fs.FileMode // where it is made
	f    *os.File
	// made: it was not there, and its name has to survive the loss of power.
	made bool
}

// keeper finds with whose rights a mailbox is written, and with which mode one is made. Where the
// folder's group may write, as that of /var/mail, it is the group, whose programs read all mailboxes.
func (c *conn) keeper(path string) (who owner.Owner, mode fs.FileMode, err error) {
	if c.o.Owner != nil {
		return *c.o.Owner, 0o600, nil
	}
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return who, 0, err
	}
	group, mode := "", fs.FileMode(0o600)
	if dir.Mode().Perm()&0o020 != 0 {
		group, mode = ":"+strconv.Itoa(int(dir.Sys().(*syscall.Stat_t).Gid)), 0o660
	}
	if u, err := user.Lookup(filepath.Base(path)); err == nil {
		who, err = owner.Lookup(u.Uid + group)
		return who, mode, err
	}
	if info, err := os.Lstat(path); err == nil {
		if uid := int(info.Sys().(*syscall.Stat_t).Uid); uid != 0 { // root's files are no mailboxes, but for its own
			who, err = owner.Lookup(strconv.Itoa(uid) + group)
			return who, mode, err
		}
	}
	who, err = owner.Lookup("")
	return who, mode, err
}

// open opens the mailbox and locks it, or fails at once with errLocked. It runs with the owner's
// rights.
func (b *mailbox) open() (err error) {
	const flags = os.O_RDWR | syscall.O_NOFOLLOW | syscall.O_NONBLOCK
	b.f, err = os.OpenFile(b.path, flags, 0)
	if errors.Is(err, fs.ErrNotExist) {
		b.f, err = os.OpenFile(b.path, flags|os.O_CREATE|os.O_EXCL, b.mode)
		b.made = err == nil
		if b.made {
			err = b.f.Chmod(b.mode)
		}
		if errors.Is(err, fs.ErrExist) {
			return errLocked // another program has just made it
		}
	}
	if err == nil {
		err = b.lock()
	}
	if err != nil && b.f != nil {
		_ = b.f.Close()
	}
	return err
}

// lock locks the open file, if it is the owner's mailbox and nothing that others have put there.
func (b *mailbox) lock() error {
	info, err := b.f.Stat()
	if err != nil {
		return err
	}
	if s := info.Sys().(*syscall.Stat_t); !info.Mode().IsRegular() || s.Nlink > 1 || int(s.Uid) != b.who.UID() {
		return fmt.Errorf("%w: %s must be a regular file without hard links that is owned by %s; check it and fix the owner with chown", local.ErrSetup, b.path, b.who)
	}
	// A lock of the open file, and not of the process, which may have it open twice.
	whole := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	err = unix.FcntlFlock(b.f.Fd(), unix.F_OFD_SETLK, &whole)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return errLocked
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", b.path, err)
	}
	return b.lockName()
}

func (b *mailbox) lockFile() string { return b.path + ".lock" }

// lockName makes the file that locks the mailbox.
func (b *mailbox) lockName() error {
	f, err := os.OpenFile(b.lockFile(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		if info, err := os.Lstat(b.lockFile()); err == nil && time.Since(info.ModTime()) > stale {
			_ = os.Remove(b.lockFile())
		}
		return errLocked
	}
	if err != nil {
		return fmt.Errorf("cannot lock the mailbox: %w", err)
	}
	_, err = fmt.Fprintln(f, os.Getpid())
	return errors.Join(err, f.Close())
}

// add appends a message. After an error undone says whether the mailbox is as it was.
func (b *mailbox) add(text io.Reader) (undone bool, err error) {
	end, err := b.f.Seek(0, io.SeekEnd)
	if err != nil {
		return true, err
	}
	gap, err := b.gap(end)
	if err == nil {
		_, err = io.WriteString(b.f, gap)
	}
	if err == nil {
		_, err = io.Copy(b.f, text)
	}
	if err == nil {
		err = b.f.Sync()
	}
	if err == nil && b.made {
		err = b.who.Do(func() error { return syncFolder(filepath.Dir(b.path)) })
	}
	if err == nil {
		return false, nil
	}
	cut := errors.Join(b.f.Truncate(end), b.f.Sync())
	return cut == nil, errors.Join(err, cut)
}

// gap is what lacks before the next message: another program may have been cut off, even within a
// header, which a first empty line ends.
func (b *mailbox) gap(end int64) (string, error) {
	last := make([]byte, min(end, 2))
	if _, err := b.f.ReadAt(last, end-int64(len(last))); err != nil {
		return "", err
	}
	switch {
	case end == 0 || string(last) == "\n\n":
		return "", nil
	case last[len(last)-1] == '\n':
		return "\n\n", nil
	}
	return "\n\n\n", nil
}

func syncFolder(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// close gives the mailbox free.
func (b *mailbox) close() {
	_ = b.who.Do(func() error { return os.Remove(b.lockFile()) })
	_ = b.f.Close()
}
