package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// InUseError means that another process has locked a data directory.
type InUseError struct {
	// PID is that of the process, or 0 if it runs in another container or on another machine.
	PID int
	dir string
}

// Error implements error.
func (e *InUseError) Error() string { return inUseError(e.dir).Error() }

// ClaimDir takes the lock that a node holds on its data directory, without writing anything. It returns an *InUseError if
// another process has the lock. A directory that has never been used has no lock.
func ClaimDir(dir string) (release func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, "log", "LOCK"), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot lock the data directory: %w", err)
	}
	release = func() { _ = f.Close() } // nothing was written
	for {
		lock := unix.Flock_t{Type: unix.F_WRLCK}
		err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &lock)
		if err == nil {
			return release, nil
		}
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			err = unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock)
		}
		if err != nil {
			release()
			return nil, fmt.Errorf("cannot lock the data directory: %w", err)
		}
		if lock.Type != unix.F_UNLCK { // otherwise the process has just exited
			release()
			return nil, &InUseError{PID: max(0, int(lock.Pid)), dir: dir}
		}
	}
}
