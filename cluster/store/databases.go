package store

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/internal/compaction"
)

// Slots in the mark file "marks/files". They record the number and synced length of each MANIFEST, and the
// number of the WAL created by the last start.
const (
	logManifest   = 0
	stateManifest = 1
	logWAL        = 2
)

// openDatabases opens both databases and the bulk files, after checking for damage that Pebble would miss (see
// package filesystem).
func (s *Store) openDatabases() (err error) {
	path := s.path("marks", "files")
	s.fileWatermarks, err = raftlog.OpenMarkFile(raftlog.MarkFileOptions{FS: s.o.FS, Path: path, Log: s.o.Log, Fail: s.fail})
	if err != nil {
		return err
	}
	var created atomic.Uint64 // number of the log's newest WAL
	options := s.logOptions()
	s.erasure.wals = filesystem.NewWALs(options.FS, s.path("log"))
	options.FS = s.erasure.wals
	options.EventListener.WALCreated = func(i pebble.WALCreateInfo) { created.Store(uint64(i.FileNum)) }
	since, err := s.fileWatermarks.OpenMark(logWAL, false)
	if err != nil {
		return err
	}
	wal, _ := since.Value()
	s.log, err = s.openDatabase("log", options, logManifest, wal)
	if err != nil {
		return err
	}
	// Opening has flushed all older WALs, so the next check can skip them.
	if err := since.Lower(created.Load(), 0); err != nil {
		return err
	}
	s.state, err = s.openDatabase("state", s.stateOptions(), stateManifest, 0)
	if err != nil {
		return err
	}
	if err := s.openBulkFiles(); err != nil {
		return err
	}
	return s.findDamagedShards()
}

// openDatabase checks and opens one database, and keeps the mark of its MANIFEST up to date.
func (s *Store) openDatabase(name string, o *pebble.Options, manifest uint16, wal uint64) (*pebble.DB, error) {
	dir := s.path(name)
	m, err := s.fileWatermarks.OpenMark(manifest, false)
	if err != nil {
		return nil, err
	}
	number, bytes := m.Value()
	known := filesystem.Expected{Manifest: filesystem.ManifestLength{Number: number, Bytes: int64(bytes)}, WAL: wal}
	if err := filesystem.Check(s.o.FS, dir, known); err != nil {
		return nil, fmt.Errorf("cannot open the %s database: %w", name, err)
	}
	o.FS = filesystem.WatchManifests(o.FS, func(l filesystem.ManifestLength) { m.Raise(l.Number, uint64(l.Bytes)) })
	scheduler := compaction.NewScheduler()
	o.Experimental.CompactionScheduler = scheduler
	db, err := s.openUnlessFlushFails(dir, o)
	if errors.Is(err, syscall.EAGAIN) { // the directory is locked
		return nil, inUseError(s.o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the %s database in %s: %w", name, dir, s.withDamagedPath(name, err))
	}
	if s.schedulers == nil {
		s.schedulers = map[*pebble.DB]*compaction.Scheduler{}
	}
	s.schedulers[db] = scheduler
	return db, nil
}

// compact compacts a range of keys in one of the store's databases.
func (s *Store) compact(ctx context.Context, db *pebble.DB, keys pebble.KeyRange) error {
	return s.schedulers[db].Compact(ctx, db, keys)
}

// ErrNoFlush means that opening the store was abandoned because a flush failed. The directory stays locked
// until the process exits.
var ErrNoFlush = errors.New("failed to flush the newest Raft log entries to a database file")

// openUnlessFlushFails is like pebble.Open, but returns ErrNoFlush if the initial flush fails. Pebble would retry that
// flush forever and cannot be canceled, so this ends the flush's goroutine and leaks the one that waits for
// it.
func (s *Store) openUnlessFlushFails(dir string, o *pebble.Options) (*pebble.DB, error) {
	type result struct {
		db  *pebble.DB
		err error
	}
	var opened atomic.Bool
	done := make(chan result, 1)
	// A flush has failed only if its error also reaches BackgroundError: an empty flush reports an error too.
	var flushErr atomic.Pointer[error]
	flushErr.Store(new(error))
	o.EventListener.FlushEnd = func(i pebble.FlushInfo) { flushErr.Store(&i.Err) }
	report := o.EventListener.BackgroundError
	o.EventListener.BackgroundError = func(err error) {
		report(err)
		if !opened.Load() && errors.Is(err, *flushErr.Load()) {
			done <- result{err: fmt.Errorf("%w: %w", ErrNoFlush, err)}
			runtime.Goexit()
		}
	}
	go func() {
		o.FileCache = pebble.NewFileCache(runtime.GOMAXPROCS(0), pebble.FileCacheSize(o.MaxOpenFiles))
		db, err := pebble.Open(dir, o)
		opened.Store(true)
		if errors.Is(err, syscall.ENOSPC) {
			// Pebble may still be reading a table that it has just written, and panics if the cache is closed.
			time.Sleep(time.Second)
		}
		o.FileCache.Unref()
		done <- result{db, err}
	}()
	select {
	case r := <-done:
		return r.db, r.err
	case <-s.wedged:
		return nil, fmt.Errorf("%w: %w", ErrNoFlush, s.Err())
	}
}

// UpgradeFormat upgrades both databases to the file format of the given cluster format version, which older binaries
// may be unable to read. It is called when an upgrade is finalized, and does nothing if the format is
// unchanged.
func (s *Store) UpgradeFormat(formatVersion int) error {
	want := pebbleFormatFor(formatVersion)
	for _, db := range []*pebble.DB{s.log, s.state} {
		if db.FormatMajorVersion() >= want {
			continue
		}
		if err := db.RatchetFormatMajorVersion(want); err != nil {
			return s.fail(fmt.Errorf("cannot upgrade the database files to format %s: %w", want, err))
		}
	}
	return nil
}

// ErrAbandoned means that the store has failed in a way that prevents closing its databases. The directory stays
// locked until the process exits.
var ErrAbandoned = errors.New("the databases cannot be closed after the storage failure")

// closePebbles closes whatever openDatabases has opened, even if that failed.
func (s *Store) closePebbles() (err error) {
	closed := make(chan error, 1)
	select {
	case <-s.wedged:
	default:
		go func() { closed <- s.closeDatabases() }()
	}
	select {
	case err = <-closed:
	case <-s.wedged: // closing would block forever
		err = errors.Join(ErrAbandoned, s.Err())
	}
	if s.fileWatermarks != nil {
		err = errors.Join(err, s.fileWatermarks.Close())
	}
	return err
}

// closeDatabases closes both databases and the bulk files, as far as they are open.
func (s *Store) closeDatabases() (err error) {
	if s.state != nil {
		err = s.closeDatabase("state", s.state)
	}
	if s.log != nil {
		err = errors.Join(err, s.closeDatabase("log", s.log))
	}
	if s.db != nil {
		err = errors.Join(err, s.db.Files.Close())
	}
	return err
}

// closeDatabase closes one database and converts a panic into an error.
func (s *Store) closeDatabase(name string, db *pebble.DB) (err error) {
	// After a failed read, Pebble may panic because it thinks that a reader is still open.
	defer func() {
		if p := recover(); p != nil {
			err = errors.Join(fmt.Errorf("cannot close the %s database: %v", name, p), s.Err())
		}
	}()
	if err := db.Close(); err != nil {
		return fmt.Errorf("cannot close the %s database: %w", name, err)
	}
	return nil
}

// withDamagedPath adds the damaged file's path to an error from the database in dir, if the error identifies
// one.
func (s *Store) withDamagedPath(dir string, err error) error {
	return filesystem.WithDamagedPath(s.o.FS, s.path(dir), err)
}
