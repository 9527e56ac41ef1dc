package store

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/mark"
)

// The marks of the Pebbles' own files, in "marks/files": the number and the
// synced length of a MANIFEST, and the number of the WAL that the last start has
// made.
const (
	logManifest   = 0
	stateManifest = 1
	logWAL        = 2
)

// openPebbles opens both Pebbles after it has read what they would take for good
// though it is damaged (package filesystem).
func (s *Store) openPebbles() (err error) {
	path := s.path("marks", "files")
	s.files, err = mark.Open(mark.Options{FS: s.o.FS, Path: path, Log: s.o.Log, Fail: s.fail})
	if err != nil {
		return err
	}
	var created atomic.Uint64 // the newest WAL of the log
	options := s.logOptions()
	s.erasure.wals = filesystem.NewWALs(options.FS, s.path("log"))
	options.FS = s.erasure.wals
	options.EventListener.WALCreated = func(i pebble.WALCreateInfo) { created.Store(uint64(i.FileNum)) }
	since, err := s.files.Shard(logWAL, false)
	if err != nil {
		return err
	}
	wal, _ := since.Value()
	if s.log, err = s.openPebble("log", options, logManifest, wal); err != nil {
		return err
	}
	// Nothing has been written to it yet, so that those before it are done with.
	if err := since.Lower(created.Load(), 0); err != nil {
		return err
	}
	if s.state, err = s.openPebble("state", s.stateOptions(), stateManifest, 0); err != nil {
		return err
	}
	if err := s.openLarge(); err != nil {
		return err
	}
	return s.inspect()
}

// openPebble opens one Pebble.
func (s *Store) openPebble(what string, o *pebble.Options, manifest uint16, wal uint64) (*pebble.DB, error) {
	dir := s.path(what)
	m, err := s.files.Shard(manifest, false)
	if err != nil {
		return nil, err
	}
	number, bytes := m.Value()
	known := filesystem.Known{Manifest: filesystem.Length{Number: number, Bytes: int64(bytes)}, WAL: wal}
	if err := filesystem.Check(s.o.FS, dir, known); err != nil {
		return nil, fmt.Errorf("open %s: %w", what, err)
	}
	o.FS = filesystem.Watch(o.FS, func(l filesystem.Length) { m.Raise(l.Number, uint64(l.Bytes)) })
	db, err := s.openOrGiveUp(dir, o)
	if errors.Is(err, syscall.EAGAIN) { // of its lock
		return nil, inUse(s.o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s in %s: %w", what, dir, s.named(what, err))
	}
	return db, nil
}

// ErrNoFlush says that a store was given up while it was opened. It keeps its lock until the process ends.
var ErrNoFlush = errors.New("failed to flush the newest log entries to a table")

// openOrGiveUp is pebble.Open, which waits for a flush and repeats it for ever where it fails. That
// cannot be called off: so the goroutine of the flush is ended, and the one that waits is left behind.
func (s *Store) openOrGiveUp(dir string, o *pebble.Options) (*pebble.DB, error) {
	type result struct {
		db  *pebble.DB
		err error
	}
	var opened atomic.Bool
	done := make(chan result, 1)
	// The error of a flush is a failure if it comes to BackgroundError too: one that had nothing to write has
	// an error as well.
	var flushErr atomic.Pointer[error]
	flushErr.Store(new(error))
	o.EventListener.FlushEnd = func(i pebble.FlushInfo) { flushErr.Store(&i.Err) }
	report := o.EventListener.BackgroundError
	o.EventListener.BackgroundError = func(err error) {
		if report(err); !opened.Load() && errors.Is(err, *flushErr.Load()) {
			done <- result{err: fmt.Errorf("%w: %w", ErrNoFlush, err)}
			runtime.Goexit()
		}
	}
	go func() {
		o.FileCache = pebble.NewFileCache(runtime.GOMAXPROCS(0), pebble.FileCacheSize(o.MaxOpenFiles))
		db, err := pebble.Open(dir, o)
		opened.Store(true)
		if errors.Is(err, syscall.ENOSPC) {
			// It may still read a table that it has just written, and panics if the cache is closed.
			time.Sleep(time.Second)
		}
		o.FileCache.Unref()
		done <- result{db, err}
	}()
	r := <-done
	return r.db, r.err
}

// Raise has files written in the format of the level from now on, which older programs may
// not read. It is called when an upgrade is finished; a level that needs nothing new costs
// nothing.
func (s *Store) Raise(level int) error {
	want := formatAt(level)
	for _, db := range []*pebble.DB{s.log, s.state} {
		if db.FormatMajorVersion() >= want {
			continue
		}
		if err := db.RatchetFormatMajorVersion(want); err != nil {
			return s.fail(fmt.Errorf("raise the format of files to %s: %w", want, err))
		}
	}
	return nil
}

// closePebbles closes what openPebbles has opened, also after it has failed.
func (s *Store) closePebbles() (err error) {
	if s.wedged.Load() { // closing would wait for ever
		return errors.Join(s.Err(), s.files.Close())
	}
	if s.state != nil {
		err = s.closePebble("state", s.state)
	}
	if s.log != nil {
		err = errors.Join(err, s.closePebble("log", s.log))
	}
	if s.large != nil {
		err = errors.Join(err, s.large.Files.Close())
	}
	if s.files != nil {
		err = errors.Join(err, s.files.Close())
	}
	return err
}

func (s *Store) closePebble(what string, db *pebble.DB) (err error) {
	// After a read that has failed Pebble may believe that somebody still reads.
	defer func() {
		if p := recover(); p != nil {
			err = errors.Join(fmt.Errorf("close %s: %v", what, p), s.Err())
		}
	}()
	if err := db.Close(); err != nil {
		return fmt.Errorf("close %s: %w", what, err)
	}
	return nil
}

// named adds the damaged file to an error of the Pebble in the directory, where
// it tells which one.
func (s *Store) named(dir string, err error) error {
	return filesystem.Named(s.o.FS, s.path(dir), err)
}
