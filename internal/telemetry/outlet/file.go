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
const lookAgain = time.Second

// file is a log file that is reopened after an external tool, such as logrotate, renames it.
type file struct {
	path   string
	again  atomic.Bool
	f      *os.File
	looked time.Time
}

// openFile returns an outlet that appends to the file at path.
func openFile(path string) (*file, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return &file{path: path, f: f, looked: time.Now()}, nil
}

// newFileMode makes new log files group-readable regardless of the umask. Existing files keep their mode.
const mode = 0o640

// openForAppend opens a file for appending, and creates it with newFileMode if necessary.
func open(path string) (*os.File, error) {
	const how = os.O_WRONLY | os.O_CREATE | os.O_APPEND
	f, err := os.OpenFile(path, how|os.O_EXCL, mode)
	switch {
	case err == nil:
		_ = f.Chmod(mode) // some file systems do not support modes
	case errors.Is(err, fs.ErrExist):
		f, err = os.OpenFile(path, how, mode)
	}
	if err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	return f, nil
}

// Reopen implements Outlet.
func (l *file) Reopen() { l.again.Store(true) }

// Write implements io.Writer.
func (l *file) Write(p []byte) (int, error) {
	if now := time.Now(); l.again.Swap(false) || now.Sub(l.looked) >= lookAgain {
		l.looked = now
		l.follow()
	}
	return l.f.Write(p)
}

// reopenIfRotated reopens the path if it no longer refers to the open file. If that fails, the old file stays
// in use, so that no lines are lost.
func (l *file) follow() {
	have, err := l.f.Stat()
	if err != nil {
		return
	}
	if there, err := os.Stat(l.path); err == nil && os.SameFile(have, there) {
		return
	}
	if f, err := open(l.path); err == nil {
		_ = l.f.Close()
		l.f = f
	}
}
