package store

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/filesystem"
)

const (
	// AsideDir is the subdirectory of the data directory for the replicas that SetAside has preserved. Each is
	// laid out like a data directory.
	AsideDir = "set-aside"
	// AsidePrefix starts the name of each of these replicas.
	AsidePrefix = "shard-"
	// AsideShardFile holds the number of the shard that was set aside. The files also contain other shards.
	AsideShardFile = "shard"
	// asideBuildDir, in AsideDir, is where SetAside works.
	asideBuildDir = "unfinished"
	// maxLinkAttempts limits how often SetAside starts over because a database has changed its files.
	maxLinkAttempts = 100
)

// SetAside durably preserves the data of a shard whose Raft group has stopped, so that Drop cannot destroy the
// only copy of a message. It returns the new directory. It links the files without reading their data, so it
// works for a damaged shard and needs almost no space at first.
func (s *Store) SetAside(shard uint16, now time.Time) (string, error) {
	build := s.path(AsideDir, asideBuildDir)
	dir := s.path(AsideDir, fmt.Sprintf("%s%d-%s", AsidePrefix, shard, now.UTC().Format("20060102T150405.000Z")))
	err := s.linkFiles(build, shard)
	if err == nil {
		err = s.o.FS.Rename(build, dir)
	}
	if err == nil {
		err = errors.Join(filesystem.SyncDir(s.o.FS, s.path(AsideDir)), filesystem.SyncDir(s.o.FS, s.o.Dir))
	}
	if err != nil {
		return "", fmt.Errorf("cannot set the data of shard %d aside: %w", shard, err)
	}
	return dir, nil
}

// linkFiles fills a new directory with the store's files. The bulk files come first, because a value may move
// from there into a database at any time.
func (s *Store) linkFiles(dir string, shard uint16) error {
	to := func(name string) string { return s.o.FS.PathJoin(dir, name) }
	if err := s.o.FS.RemoveAll(dir); err != nil {
		return err
	}
	if err := s.db.Files.Seal(); err != nil { // a recycled file would be overwritten
		return err
	}
	if err := s.linkImmutable(s.path("bulk"), to("bulk")); err != nil {
		return err
	}
	if err := errors.Join(s.flushLog(), s.FlushState()); err != nil {
		return err
	}
	for _, db := range []string{"log", "state"} {
		if err := s.linkDatabase(s.path(db), to(db)); err != nil {
			return err
		}
	}
	f, err := s.o.FS.Create(to(AsideShardFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write([]byte(strconv.Itoa(int(shard)) + "\n"))
	return errors.Join(err, f.Sync(), f.Close(), filesystem.SyncDir(s.o.FS, to("bulk")), filesystem.SyncDir(s.o.FS, dir))
}

// linkDatabase preserves the flushed part of a running database. Pebble deletes a table only after it has
// written to the MANIFEST, so the result is complete if that did not change meanwhile. Pebble's own Checkpoint
// would write the copy through the layers that track the length of the live MANIFEST, and fails if a table is
// missing.
func (s *Store) linkDatabase(from, to string) error {
	for range maxLinkAttempts {
		names, before, err := s.metadataFiles(from)
		if err == nil {
			err = s.linkImmutable(from, to)
		}
		for _, name := range names {
			if err == nil {
				err = vfs.Copy(s.o.FS, s.o.FS.PathJoin(from, name), s.o.FS.PathJoin(to, name))
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if _, after, failed := s.metadataFiles(from); err == nil && failed == nil && after == before {
			return filesystem.SyncDir(s.o.FS, to)
		}
		for _, name := range names {
			if err := s.o.FS.Remove(s.o.FS.PathJoin(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return fmt.Errorf("the files in %s keep changing", from)
}

// metadataFiles returns the names of the files that describe a database, and a string that changes with them.
func (s *Store) metadataFiles(dir string) (names []string, version string, err error) {
	all, err := s.o.FS.List(dir)
	if err != nil {
		return nil, "", err
	}
	sizes := map[string]int64{}
	for _, name := range all {
		if !strings.HasPrefix(name, "MANIFEST-") && !strings.HasPrefix(name, "OPTIONS-") && !strings.HasPrefix(name, "marker.") {
			continue
		}
		info, err := s.o.FS.Stat(s.o.FS.PathJoin(dir, name))
		if err != nil {
			return nil, "", err
		}
		names = append(names, name)
		sizes[name] = info.Size()
	}
	return names, fmt.Sprint(sizes), nil
}

// linkImmutable links the tables, blob files and bulk files of one directory into another. It skips those that
// are already there, or are deleted meanwhile.
func (s *Store) linkImmutable(from, to string) error {
	names, err := s.o.FS.List(from)
	err = errors.Join(err, s.o.FS.MkdirAll(to, 0o700))
	if err != nil {
		return err
	}
	for _, name := range names {
		if ext := filepath.Ext(name); ext != ".sst" && ext != ".blob" && ext != ".bulk" {
			continue
		}
		err := vfs.LinkOrCopy(s.o.FS, s.o.FS.PathJoin(from, name), s.o.FS.PathJoin(to, name))
		if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// protectSetAside keeps the existing bulk files from being recycled if a replica that was set aside may share
// them.
func (s *Store) protectSetAside() error {
	names, err := s.o.FS.List(s.path(AsideDir))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(names) == 0) {
		return nil
	}
	return s.db.Files.Seal()
}
