package sim

import (
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writeAheadLog is Pebble's write category for its WAL.
const writeAheadLog vfs.DiskWriteCategory = "pebble-wal"

// openLogs tracks the open Pebble WAL files of a disk. MemFS copies a whole file on every sync, which for WALs
// would take a quarter of a simulation's time. Nothing reads an open WAL, so the copy is deferred until the
// file is closed or power is lost.
type openLogs struct {
	mu    sync.Mutex // guards files and their fields
	files map[*logFile]bool
}

// add wraps a newly opened WAL file so that its syncs are deferred.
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

// withFlushed applies all deferred syncs and writes, then calls f with further writes blocked.
func (l *openLogs) withFlushed(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for log := range l.files {
		_ = log.flush() // writes to an open in-memory file cannot fail
	}
	f()
}

// logFile is a WAL file with deferred syncs.
type logFile struct {
	vfs.File
	logs    *openLogs
	synced  bool   // the contents of File are synced, but File.Sync has not been called yet
	written []byte // written since the last sync and not yet passed to File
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
	return f.writeBuffered()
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

// flush applies the deferred sync to File, then writes the unsynced data.
func (f *logFile) flush() error {
	if f.synced {
		if err := f.File.Sync(); err != nil {
			return err
		}
		f.synced = false
	}
	return f.writeBuffered()
}

// writeBuffered passes the buffered data to File.
func (f *logFile) writeBuffered() error {
	_, err := f.File.Write(f.written)
	f.written = f.written[:0]
	return err
}
