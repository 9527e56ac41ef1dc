package mailimport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store"
	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
	"quorumta/internal/errutil"
	"quorumta/queue/fallback"
)

const (
	// cacheBytes sizes the caches, and maxOpenFiles limits the descriptors, of each part of the store.
	cacheBytes   = 16 << 20
	maxOpenFiles = 100
	// maxProblems limits the list of problems, since one damaged file can make many reads fail.
	maxProblems = 20
)

// dataDir is an open data directory. Its methods are safe for concurrent use, except Close.
//
// Reading never writes to the directory, and ignores the node's identity and damage records. Unlike package
// cluster/store, it continues after damage: it returns whatever has a valid checksum, and lists the rest in its
// problems.
type dataDir struct {
	path string
	// log and state are nil if they cannot be opened.
	log, state *pebble.DB
	rows       *statedb.DB
	// inWAL holds each shard's range of entries in the WALs, which damage to a table cannot hide.
	inWAL map[uint16]indexRange

	mu       sync.Mutex // guards problems
	problems []string
}

// indexRange is an inclusive range of log indexes. The zero value is empty.
type indexRange struct{ first, last uint64 }

// including returns the smallest span that also includes index.
func (s indexRange) including(index uint64) indexRange {
	if s.first == 0 {
		return indexRange{index, index}
	}
	return indexRange{min(s.first, index), max(s.last, index)}
}

// isDataDir reports whether path contains at least one of a node's databases.
func isDataDir(path string) bool {
	return slices.ContainsFunc([]string{"log", "state"}, func(name string) bool {
		info, err := os.Stat(filepath.Join(path, name))
		return (err == nil && info.IsDir()) || errors.Is(err, fs.ErrPermission)
	})
}

// errDataDirInUse means that a node is running on the directory.
var errDataDirInUse = errors.New("the data directory is in use")

// openDataDir opens a data directory. It fails if a node is using it, or if neither database can be read and there is no
// mail in the fallback queue.
func openDataDir(path string) (*dataDir, error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // do not wait for the owner
	if err := store.AwaitUnlocked(ctx, path, slog.New(slog.DiscardHandler)); err != nil {
		return nil, errutil.Mark(err, errDataDirInUse)
	}
	d := &dataDir{path: path, inWAL: map[uint16]indexRange{}}
	var logErr, stateErr error
	d.log, logErr = d.openDatabase("log", 0)
	d.state, stateErr = d.openDatabase("state", 1)
	if logErr != nil && stateErr != nil && !hasFallbackMail(path) {
		return nil, errors.Join(logErr, stateErr)
	}
	d.addProblem(errors.Join(logErr, stateErr))
	d.openRows()
	return d, nil
}

// openRows sets d.rows from whatever is readable of the state database and the bulk files, and reports the rest.
func (d *dataDir) openRows() {
	files, err := statedb.OpenBulkFiles(vfs.Default, filepath.Join(d.path, "bulk"), cacheBytes, maxOpenFiles)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) { // older versions have no bulk files
			d.addProblem(err)
		}
		files = new(statedb.BulkFiles)
	}
	d.rows = &statedb.DB{Pebble: d.state, Files: files}
	if d.state == nil {
		return
	}
	// A state that has never been flushed has no tag yet, and cannot be given one here.
	if r, err := statedb.Open(d.state, files); err == nil {
		d.rows = r
	} else if !errors.Is(err, pebble.ErrReadOnly) {
		d.addProblem(err)
	}
}

// openDatabase opens a database read-only. slot is the number of the mark that has its MANIFEST's length.
func (d *dataDir) openDatabase(name string, slot uint16) (*pebble.DB, error) {
	dir := filepath.Join(d.path, name)
	db, err := d.openPebble(dir, vfs.Default)
	if err == nil {
		// Pebble takes a damaged record for the end of the MANIFEST. The WALs are checked as they are read.
		d.addProblem(filesystem.Check(vfs.Default, dir, filesystem.Expected{Manifest: d.manifestLength(slot), WAL: 1<<64 - 1}))
		return db, nil
	}
	err = fmt.Errorf("cannot open %s: %w", dir, err)
	// The tables may be intact, and the log is no substitute for them: it is compacted within seconds.
	for _, manifest := range listManifests(dir) {
		if db, retryErr := d.openPebble(dir, manifestFS{vfs.Default, manifest}); retryErr == nil {
			d.addProblem(fmt.Errorf("%w; it was read using %s, which may not be the current one", err, manifest))
			return db, nil
		}
	}
	return nil, err
}

// openPebble opens the database in dir read-only, and converts a panic to an error.
func (d *dataDir) openPebble(dir string, disk vfs.FS) (db *pebble.DB, err error) {
	defer func() {
		if p := recover(); p != nil {
			db = nil
			err = fmt.Errorf("%v", p)
		}
	}()
	o := &pebble.Options{
		ReadOnly: true, DisableConsistencyCheck: true, CacheSize: cacheBytes, MaxOpenFiles: maxOpenFiles, Logger: quietLogger{},
		FS:            sourceFS{FS: disk, onDamage: d.addProblem, onKey: d.recordWALKey},
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // the reader gets an error
	}
	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	return pebble.Open(dir, o)
}

// manifestLength returns the recorded length of a MANIFEST, or zero if that is unknown. It opens a copy of the
// mark file, because opening may write.
func (d *dataDir) manifestLength(slot uint16) (l filesystem.ManifestLength) {
	memory := vfs.NewMem()
	if vfs.CopyAcrossFS(vfs.Default, filepath.Join(d.path, "marks", "files"), memory, "marks") != nil {
		return l
	}
	f, err := raftlog.OpenMarkFile(raftlog.MarkFileOptions{
		FS: memory, Path: "marks", Log: slog.New(slog.DiscardHandler), Fail: func(err error) error { return err },
	})
	if err != nil {
		return l
	}
	defer func() { _ = f.Close() }()
	if m, err := f.OpenMark(slot, false); err == nil {
		number, length := m.Value()
		l = filesystem.ManifestLength{Number: number, Bytes: int64(length)}
	}
	return l
}

// hasFallbackMail reports whether the fallback queue in a data directory may hold mail.
func hasFallbackMail(path string) bool {
	files, err := fallback.ListFiles(vfs.Default, path)
	return len(files) > 0 || err != nil
}

// Shard returns a shard, which is empty if the directory has no replica of it.
func (d *dataDir) Shard(id uint16) *storedShard { return &storedShard{d, id} }

// recordWALKey records a key that was found in a WAL.
func (d *dataDir) recordWALKey(key []byte) {
	if shard, index, ok := raftlog.ParseEntryKey(key); ok {
		d.inWAL[shard] = d.inWAL[shard].including(index)
	}
}

// addProblem adds an error, unless it is nil, to the problems.
func (d *dataDir) addProblem(err error) {
	if err == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if text := err.Error(); len(d.problems) < maxProblems && !slices.Contains(d.problems, text) {
		d.problems = append(d.problems, text)
	}
}

// Problems describes the first data that could not be read. Messages in it may be neither found nor reported.
func (d *dataDir) Problems() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.problems)
}

// Shards returns the directory's replicas of mail shards, in order. For a replica that was set aside, it returns
// only that one.
func (d *dataDir) Shards() (all []*storedShard) {
	text, _ := os.ReadFile(filepath.Join(d.path, store.AsideShardFile))
	if id, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 16); err == nil {
		return []*storedShard{{d, uint16(id)}}
	}
	ids := slices.Collect(maps.Keys(d.inWAL))
	for _, db := range []*pebble.DB{d.log, d.state} {
		if db != nil {
			ids = append(ids, d.shardsIn(db)...)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if id != 0 { // the control group
			all = append(all, &storedShard{d, id})
		}
	}
	return all
}

// shardsIn returns the shards that have keys in a database. If damage keeps it from listing them, it probes each
// shard that a message ID can name.
func (d *dataDir) shardsIn(db *pebble.DB) (ids []uint16) {
	err := statedb.ForEachShard(db, func(id uint16) error {
		ids = append(ids, id)
		return nil
	})
	if err == nil {
		return ids
	}
	d.addProblem(err)
	for id := range uint16(1 << 12) {
		from, to := statedb.ShardKeyRange(id)
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		if err != nil {
			continue
		}
		if it.First() || it.Last() {
			ids = append(ids, id)
		}
		_ = it.Close() // the damage has been reported
	}
	return ids
}

// Close closes the directory.
func (d *dataDir) Close() {
	defer func() { _ = recover() }() // after a failed read, Pebble may think that a reader is still open
	// Nothing was written, so errors do not matter.
	_ = d.rows.Files.Close()
	for _, db := range []*pebble.DB{d.log, d.state} {
		if db != nil {
			_ = db.Close()
		}
	}
}

// quietLogger discards Pebble's log.
type quietLogger struct{}

// Infof implements pebble.Logger.
func (quietLogger) Infof(string, ...any) {}

// Errorf implements pebble.Logger.
func (quietLogger) Errorf(string, ...any) {}

// Fatalf implements pebble.Logger.
func (quietLogger) Fatalf(format string, args ...any) {
	panic(strings.TrimSpace(fmt.Sprintf(format, args...)))
}
