package local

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

	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
)

// errLocked means that another program has locked the mailbox.
var errLocked = errors.New("the mailbox is locked by another program")

// staleLockAge is the age at which a lock file is considered stale, as in Debian's liblockfile.
const staleLockAge = 5 * time.Minute

// mboxFile is an open, locked mbox file.
type mboxFile struct {
	path  string
	runAs runas.User
	mode  fs.FileMode // used if the file is created
	f     *os.File
	// created is set if the file is new, so that its directory must be synced.
	created bool
}

// mailboxOwner returns the user that writes a mailbox, and the mode for creating it. If the directory is
// group-writable, like /var/mail, that group is used and gets access too.
func (c *mboxConn) mailboxOwner(path string) (runAs runas.User, mode fs.FileMode, err error) {
	if c.o.Owner != nil {
		return *c.o.Owner, 0o600, nil
	}
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return runAs, 0, err
	}
	group := ""
	mode = fs.FileMode(0o600)
	if dir.Mode().Perm()&0o020 != 0 {
		group = ":" + strconv.Itoa(int(dir.Sys().(*syscall.Stat_t).Gid))
		mode = 0o660
	}
	if u, err := user.Lookup(filepath.Base(path)); err == nil {
		runAs, err = runas.LookupUser(u.Uid + group)
		return runAs, mode, err
	}
	if info, err := os.Lstat(path); err == nil {
		if uid := int(info.Sys().(*syscall.Stat_t).Uid); uid != 0 { // a root-owned file is a mailbox only for root itself
			runAs, err = runas.LookupUser(strconv.Itoa(uid) + group)
			return runAs, mode, err
		}
	}
	runAs, err = runas.LookupUser("")
	return runAs, mode, err
}

// open opens and locks the mailbox, or fails immediately with errLocked. It must run as the owner.
func (m *mboxFile) open() (err error) {
	const flags = os.O_RDWR | syscall.O_NOFOLLOW | syscall.O_NONBLOCK
	m.f, err = os.OpenFile(m.path, flags, 0)
	if errors.Is(err, fs.ErrNotExist) {
		m.f, err = os.OpenFile(m.path, flags|os.O_CREATE|os.O_EXCL, m.mode)
		m.created = err == nil
		if m.created {
			err = m.f.Chmod(m.mode)
		}
		if errors.Is(err, fs.ErrExist) {
			return errLocked // another program has just created it
		}
	}
	if err == nil {
		err = m.lock()
	}
	if err != nil && m.f != nil {
		_ = m.f.Close()
	}
	return err
}

// lock takes the fcntl lock and the lock file, after checking that the mailbox is a regular file without extra
// hard links that belongs to the owner.
func (m *mboxFile) lock() error {
	info, err := m.f.Stat()
	if err != nil {
		return err
	}
	if s := info.Sys().(*syscall.Stat_t); !info.Mode().IsRegular() || s.Nlink > 1 || int(s.Uid) != m.runAs.UID() {
		return fmt.Errorf("%w: %s must be a regular file, be owned by %s and have no other hard links; check it and fix the owner with chown", errMisconfigured, m.path, m.runAs)
	}
	// Use an open file description lock, since this process may have the file open twice.
	whole := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	err = unix.FcntlFlock(m.f.Fd(), unix.F_OFD_SETLK, &whole)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return errLocked
	}
	if err != nil {
		return fmt.Errorf("cannot lock %s: %w", m.path, err)
	}
	return m.createLockFile()
}

func (m *mboxFile) lockFilePath() string { return m.path + ".lock" }

// createLockFile creates NAME.lock, or returns errLocked if it exists. It removes a stale one, so that the
// next try succeeds.
func (m *mboxFile) createLockFile() error {
	f, err := os.OpenFile(m.lockFilePath(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		if info, err := os.Lstat(m.lockFilePath()); err == nil && time.Since(info.ModTime()) > staleLockAge {
			_ = os.Remove(m.lockFilePath())
		}
		return errLocked
	}
	if err != nil {
		return fmt.Errorf("cannot lock the mailbox: %w", err)
	}
	_, err = fmt.Fprintln(f, os.Getpid())
	return errors.Join(err, f.Close())
}

// appendMessage appends text to the mailbox and syncs it. After an error, undone reports whether the mailbox
// was restored.
func (m *mboxFile) appendMessage(text io.Reader) (undone bool, err error) {
	end, err := m.f.Seek(0, io.SeekEnd)
	if err != nil {
		return true, err
	}
	gap, err := m.missingSeparator(end)
	if err == nil {
		_, err = io.WriteString(m.f, gap)
	}
	if err == nil {
		_, err = io.Copy(m.f, text)
	}
	if err == nil {
		err = m.f.Sync()
	}
	if err == nil && m.created {
		err = m.runAs.Do(func() error { return fileutil.SyncDir(filepath.Dir(m.path)) })
	}
	if err == nil {
		return false, nil
	}
	truncateErr := errors.Join(m.f.Truncate(end), m.f.Sync())
	return truncateErr == nil, errors.Join(err, truncateErr)
}

// missingSeparator returns the newlines needed before the next message. Another program may have been
// interrupted, even within a header, which takes an extra empty line to end.
func (m *mboxFile) missingSeparator(end int64) (string, error) {
	last := make([]byte, min(end, 2))
	if _, err := m.f.ReadAt(last, end-int64(len(last))); err != nil {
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

// close unlocks and closes the mailbox.
func (m *mboxFile) close() {
	_ = m.runAs.Do(func() error { return os.Remove(m.lockFilePath()) })
	_ = m.f.Close()
}
