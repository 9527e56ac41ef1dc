package fileutil

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxWritePause is how long a writer can pause before its file counts as complete. A daemon may never close it.
	maxWritePause = time.Hour
	// quietPeriod is how long AwaitComplete lets a file rest whose writers it cannot see.
	quietPeriod = time.Second
	// awaitInterval is how often AwaitComplete examines the file.
	awaitInterval = 50 * time.Millisecond
	// sqliteHeader begins every SQLite database (https://sqlite.org/fileformat.html).
	sqliteHeader = "SQLite format 3\x00"
)

// ErrBeingWritten is the error of AwaitComplete. Its text follows the name of the file.
var ErrBeingWritten = errors.New("is still being written by another program; try again when that has finished")

// writeState says whether a program has a file open for writing.
type writeState int

const (
	writeStateUnknown writeState = iota
	writeStateOpen
	writeStateClosed
)

// IsBeingWritten reports whether a program has modified the file at path, and has not closed it yet. For a file of another
// user, an unprivileged process sees only the writes after its first call, so it must also ask when it first loads the file.
func IsBeingWritten(path string) bool {
	_, state := inspectWriters(path)
	return state == writeStateOpen
}

// AwaitComplete waits up to timeout until no program writes the file at path, and returns the stamp of the complete file.
// The stamp is zero if there is no such regular file. The error wraps ErrBeingWritten.
func AwaitComplete(path string, timeout time.Duration) (Stamp, error) {
	for deadline := time.Now().Add(timeout); ; time.Sleep(awaitInterval) {
		stamp, state := inspectWriters(path)
		late := !time.Now().Before(deadline)
		switch {
		case state == writeStateOpen && late:
			return Stamp{}, fmt.Errorf("%s %w", path, ErrBeingWritten)
		case late:
			return stamp, nil
		case state == writeStateClosed:
			if after, _ := inspectWriters(path); after == stamp { // otherwise a writer has finished since the stamp was taken
				return stamp, nil
			}
		case state == writeStateUnknown && !stamp.ModifiedWithin(quietPeriod, time.Now()):
			return stamp, nil
		}
	}
}

// inspectWriters returns the stamp of the file at path, and its state at a later moment.
func inspectWriters(path string) (Stamp, writeState) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return Stamp{}, writeStateClosed // reading it reports the error
	}
	state := stateByLease(path)
	if state == writeStateUnknown {
		state = writeEvents().stateOf(path)
	}
	if time.Since(info.ModTime()) > maxWritePause {
		state = writeStateClosed
	}
	if state == writeStateOpen && isSQLiteDatabase(path) { // its users keep it open between transactions
		state = writeStateUnknown
	}
	return StampOf(info), state
}

// isSQLiteDatabase reports whether the file at path begins with SQLite's header string.
func isSQLiteDatabase(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	header := make([]byte, len(sqliteHeader))
	_, err = io.ReadFull(f, header)
	return err == nil && string(header) == sqliteHeader
}

// stateByLease tries to take a read lease, which the kernel refuses while the file is open for writing. That needs
// CAP_LEASE, or the file's owner (fcntl(2)).
func stateByLease(path string) writeState {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return writeStateUnknown
	}
	defer unix.Close(fd)
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // a forked process could otherwise keep the lease
		return writeStateClosed
	}
	if errors.Is(err, unix.EAGAIN) && !needsDelegation(fd) {
		return writeStateOpen
	}
	return writeStateUnknown
}

// needsDelegation reports whether a file is on a network file system that refuses a lease unless its server has granted one.
func needsDelegation(fd int) bool {
	var system unix.Statfs_t
	if err := unix.Fstatfs(fd, &system); err != nil {
		return true
	}
	kind := uint32(system.Type)
	return kind == unix.NFS_SUPER_MAGIC || kind == unix.CIFS_SUPER_MAGIC || kind == unix.SMB2_SUPER_MAGIC
}

// writeEvents returns the process's writeWatcher.
var writeEvents = sync.OnceValue(newWriteWatcher)

// writeWatcher follows the writers of files with inotify(7). It needs no goroutine, because the kernel queues the events
// and merges repeated ones. A watch ends when its file is deleted.
type writeWatcher struct {
	// fd is -1 if inotify is unavailable.
	fd int

	mu sync.Mutex // guards states, and is held while the queued events are read, which never blocks
	// states is keyed by watch descriptor.
	states map[int32]writeState
}

// newWriteWatcher returns a watcher without watches.
func newWriteWatcher() *writeWatcher {
	fd, _ := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC) // after an error, every state is unknown
	return &writeWatcher{fd: fd, states: map[int32]writeState{}}
}

// stateOf returns the state of the file at path according to its latest event, and watches it from now on.
func (w *writeWatcher) stateOf(path string) writeState {
	watch, err := unix.InotifyAddWatch(w.fd, path, unix.IN_MODIFY|unix.IN_CLOSE_WRITE|unix.IN_MASK_ADD)
	if err != nil {
		return writeStateUnknown
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readEventsLocked()
	return w.states[int32(watch)]
}

// readEventsLocked applies the queued events to w.states.
func (w *writeWatcher) readEventsLocked() {
	var buffer [256 * unix.SizeofInotifyEvent]byte
	for {
		n, err := unix.Read(w.fd, buffer[:])
		if err != nil || n == 0 {
			return // the queue is empty
		}
		for events := buffer[:n]; len(events) > 0; {
			var event unix.InotifyEvent
			size, _ := binary.Decode(events, binary.NativeEndian, &event) // the kernel returns whole events
			events = events[size+int(event.Len):]
			switch {
			case event.Mask&unix.IN_MODIFY != 0:
				w.states[event.Wd] = writeStateOpen
			case event.Mask&unix.IN_CLOSE_WRITE != 0:
				w.states[event.Wd] = writeStateClosed
			case event.Mask&unix.IN_Q_OVERFLOW != 0:
				clear(w.states)
			default: // the watch has ended
				delete(w.states, event.Wd)
			}
		}
	}
}
