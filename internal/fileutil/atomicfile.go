package fileutil

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CreateSynced writes a new file with mode 0600. It fails with fs.ErrExist if the file exists.
func CreateSynced(path string, content []byte) error {
	if err := writeNew(path, content, 0o600, nil); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// ReplaceAtomically atomically replaces or creates a file, with mode 0600.
func ReplaceAtomically(path string, content []byte) error {
	s, err := Stage(path, content, 0o600, nil)
	if err != nil {
		return err
	}
	return s.Commit()
}

// ReplaceUnsynced is like ReplaceAtomically, but does not sync. It is for frequent writes of data that can be lost: after
// a power loss, the file may be outdated or incomplete.
func ReplaceUnsynced(path string, content []byte) error {
	s := StagedFile{path}
	if err := os.WriteFile(s.Name(), content, 0o600); err != nil {
		return err
	}
	return os.Rename(s.Name(), path)
}

// StagedFile is the synced new version of a file, not yet under the file's name.
type StagedFile struct{ path string }

// Stage writes the new version of a file next to it. If owner is not nil, the new version gets the user and
// group of that file. A symbolic link at path is replaced, not followed; see ResolveSymlinks.
func Stage(path string, content []byte, mode fs.FileMode, owner fs.FileInfo) (StagedFile, error) {
	s := StagedFile{path}
	if err := os.Remove(s.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	return s, writeNew(s.Name(), content, mode, owner)
}

// Name returns the path of the new version until it is committed.
func (s StagedFile) Name() string { return s.path + ".new" }

// Commit replaces the file with the new version.
func (s StagedFile) Commit() error {
	if err := os.Rename(s.Name(), s.path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(s.path))
}

// Discard deletes the new version, unless it has been committed.
func (s StagedFile) Discard() {
	_ = os.Remove(s.Name()) // the next Stage also removes it
}

// ResolveSymlinks returns the file that path links to, or path itself if it cannot be resolved.
func ResolveSymlinks(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// SyncDir syncs a directory, which makes creations, renames and removals in it durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// SyncDirFS is like SyncDir for a directory of a virtual file system, such as Pebble's.
func SyncDirFS[File syncCloser](disk interface{ OpenDir(string) (File, error) }, dir string) error {
	d, err := disk.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// syncCloser is an open file or directory.
type syncCloser interface {
	Sync() error
	Close() error
}

// ChownLike gives f the user and group of another file.
func ChownLike(f *os.File, reference fs.FileInfo) error {
	s, ok := reference.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return f.Chown(int(s.Uid), int(s.Gid))
}

// writeNew creates and syncs a file that must not exist. It removes the file if that fails.
func writeNew(path string, content []byte, mode fs.FileMode, owner fs.FileInfo) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if owner != nil {
		err = errors.Join(err, ChownLike(f, owner))
	}
	if mode != 0o600 {
		err = errors.Join(err, f.Chmod(mode))
	}
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
