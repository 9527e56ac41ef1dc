package logsink

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// rotationCheckInterval is how often the file is checked for rotation.
const rotationCheckInterval = time.Second

// fileSink is a log file that is reopened after an external tool, such as logrotate, renames it.
type fileSink struct {
	path      string
	reopen    atomic.Bool
	f         *os.File
	lastCheck time.Time
}

// openFile returns an outlet that appends to the file at path or, until that can be opened, to standard error.
func openFile(path string) *fileSink {
	f, err := openForAppend(path)
	if err != nil {
		f = os.Stderr
		fmt.Fprintf(f, "%v; logging to standard error until it can be opened\n", err)
	}
	return &fileSink{path: path, f: f, lastCheck: time.Now()}
}

// CheckWritable returns an error if a destination is a file that this process could not open. It creates nothing.
func CheckWritable(destination string) error {
	if !filepath.IsAbs(destination) {
		return nil
	}
	err := unix.Access(destination, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) {
		err = unix.Access(filepath.Dir(destination), unix.W_OK)
	} else if info, _ := os.Stat(destination); info != nil && info.IsDir() {
		err = unix.EISDIR
	}
	if err != nil {
		return fmt.Errorf("the log goes to standard error after a start, because the node cannot write %s: %w", destination, err)
	}
	return nil
}

// newFileMode makes new log files group-readable regardless of the umask. Existing files keep their mode.
const newFileMode = 0o640

// openForAppend opens a file for appending, and creates it with newFileMode if necessary.
func openForAppend(path string) (*os.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_APPEND | unix.O_NONBLOCK // a FIFO without a reader must not block
	f, err := os.OpenFile(path, flags|os.O_EXCL, newFileMode)
	switch {
	case err == nil:
		_ = f.Chmod(newFileMode) // some file systems do not support modes
	case errors.Is(err, fs.ErrExist):
		f, err = os.OpenFile(path, flags, newFileMode)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the log: %w", err)
	}
	return f, nil
}

// Reopen implements Sink.
func (lf *fileSink) Reopen() { lf.reopen.Store(true) }

// Write implements io.Writer.
func (lf *fileSink) Write(p []byte) (int, error) {
	if now := time.Now(); lf.reopen.Swap(false) || now.Sub(lf.lastCheck) >= rotationCheckInterval {
		lf.lastCheck = now
		lf.reopenIfRotated()
	}
	return lf.f.Write(p)
}

// reopenIfRotated reopens the path if it no longer refers to the open file. If that fails, the old file stays
// in use, so that no lines are lost.
func (lf *fileSink) reopenIfRotated() {
	opened, err := lf.f.Stat()
	if err != nil {
		return
	}
	if current, err := os.Stat(lf.path); err == nil && os.SameFile(opened, current) {
		return
	}
	if f, err := openForAppend(lf.path); err == nil {
		if lf.f != os.Stderr {
			_ = lf.f.Close()
		}
		lf.f = f
	}
}
