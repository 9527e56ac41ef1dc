package sim

import (
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writeAheadLog is what Pebble calls the writes to its log.
const writeAheadLog vfs.DiskWriteCategory = "pebble-wal"

// openLogs are Pebble's write-ahead logs that are open on a disk. The file system in
// memory copies a whole file at each sync, which for them is a quarter of a simulation's
// time. Nobody reads a log while it is open, so that the copy can wait until the log
// is closed or power is lost.
type openLogs struct {
	mu    sync.Mutex // guards files, and all that is in them
	files map[*logFile]bool
}

// add makes a log of a file that was just opened.
func (l *openLogs) add(f vfs.File) vfs.File {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files == nil {
		l.files = map[*logFile]bool{}
	}
	log := &logFile{File: f, logs: l}
	l.files[log] = true
	return log
}

// flushed calls f while the file system has all writes and syncs.
func (l *openLogs) flushed(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for log := range l.files {
		_ = log.flush() // an open file in memory takes every write
	}
	f()
}

// logFile is one of openLogs.
type logFile struct {
	vfs.File
	logs    *openLogs
	synced  bool   // all that File has was synced, and File does not know it
	written []byte // since the last sync; File does not have it
}

// Write implements vfs.File.
func (f *logFile) Write(p []byte) (int, error) {
	f.logs.mu.Lock()
	defer f.logs.mu.Unlock()
	f.written = append(f.written, p...)
	return len(p), nil
}

// Sync implements vfs.File.
func (f *logFile) Sync() error {
	f.logs.mu.Lock()
	defer f.logs.mu.Unlock()
	f.synced = true
	return f.write()
}

// SyncData implements vfs.File.
func (f *logFile) SyncData() error { return f.Sync() }

// Close implements vfs.File.
func (f *logFile) Close() error {
	f.logs.mu.Lock()
	defer f.logs.mu.Unlock()
	delete(f.logs.files, f)
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.Close()
}

// flush hands File the last sync, and then what was written after it.
func (f *logFile) flush() error {
	if f.synced {
		if err := f.File.Sync(); err != nil {
			return err
		}
		f.synced = false
	}
	return f.write()
}

func (f *logFile) write() error {
	_, err := f.File.Write(f.written)
	f.written = f.written[:0]
	return err
}
