package outlet

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"
)

// rotationCheckInterval is how often the file is checked for rotation.
const rotationCheckInterval = time.Second

// file is a log file that is reopened after an external tool, such as logrotate, renames it.
type file struct {
	path      string
	reopen    atomic.Bool
	f         *os.File
	lastCheck time.Time
}

// openFile returns an outlet that appends to the file at path.
func openFile(path string) (*file, error) {
	f, err := openForAppend(path)
	if err != nil {
		return nil, err
	}
	return &file{path: path, f: f, lastCheck: time.Now()}, nil
}

// newFileMode makes new log files group-readable regardless of the umask. Existing files keep their mode.
const newFileMode = 0o640

// openForAppend opens a file for appending, and creates it with newFileMode if necessary.
func openForAppend(path string) (*os.File, error) {
	const how = os.O_WRONLY | os.O_CREATE | os.O_APPEND
	f, err := os.OpenFile(path, how|os.O_EXCL, newFileMode)
	switch {
	case err == nil:
		_ = f.Chmod(newFileMode) // some file systems do not support modes
	case errors.Is(err, fs.ErrExist):
		f, err = os.OpenFile(path, how, newFileMode)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the log: %w", err)
	}
	return f, nil
}

// Reopen implements Outlet.
func (l *file) Reopen() { l.reopen.Store(true) }

// Write implements io.Writer.
func (l *file) Write(p []byte) (int, error) {
	if now := time.Now(); l.reopen.Swap(false) || now.Sub(l.lastCheck) >= rotationCheckInterval {
		l.lastCheck = now
		l.reopenIfRotated()
	}
	return l.f.Write(p)
}

// reopenIfRotated reopens the path if it no longer refers to the open file. If that fails, the old file stays
// in use, so that no lines are lost.
func (l *file) reopenIfRotated() {
	have, err := l.f.Stat()
	if err != nil {
		return
	}
	if there, err := os.Stat(l.path); err == nil && os.SameFile(have, there) {
		return
	}
	if f, err := openForAppend(l.path); err == nil {
		_ = l.f.Close()
		l.f = f
	}
}
