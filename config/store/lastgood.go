package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"quorumta/config"
	"quorumta/internal/fileutil"
)

// LastGood is the copy of one node's configuration. Calls that change it must not overlap.
//
// The copy lies next to the configuration file, so that it can be found when that file cannot be parsed, and so that
// no secret moves to another volume. Each file is replaced atomically. LastGood validates nothing.
type LastGood struct{ settingsPath, copiesDir string }

// OpenLastGood returns the store of the configuration file at the absolute path. node is the name given on the command
// line, or "".
func OpenLastGood(path, node string) LastGood {
	settings, copies := config.LastGoodPaths(path, node)
	return LastGood{settings, copies}
}

// CopiesDir returns the value for config.Options.CopiesDir.
func (s LastGood) CopiesDir() string { return s.copiesDir }

// ReadSettings returns the stored settings. It refuses those of an account that could not replace the configuration file
// itself, because they choose the user and the commands of a node that root starts.
func (s LastGood) ReadSettings() ([]byte, error) {
	storeDir := filepath.Dir(filepath.Dir(s.settingsPath))
	var storeStat, parentStat syscall.Stat_t
	if err := errors.Join(syscall.Stat(storeDir, &storeStat), syscall.Stat(filepath.Dir(storeDir), &parentStat)); err != nil {
		return nil, err
	}
	groupCanReplace := parentStat.Mode&(syscall.S_IWGRP|syscall.S_ISVTX) == syscall.S_IWGRP && storeStat.Gid == parentStat.Gid
	if storeStat.Uid != 0 && storeStat.Uid != parentStat.Uid && !groupCanReplace {
		return nil, fmt.Errorf("%s belongs to an account that cannot write the configuration", storeDir)
	}
	return os.ReadFile(s.settingsPath)
}

// SaveSettings replaces the stored settings.
func (s LastGood) SaveSettings(text []byte) error {
	top := filepath.Dir(filepath.Dir(s.settingsPath))
	if err := writeIfChanged(filepath.Join(top, ".gitignore"), []byte("*\n")); err != nil {
		return err
	}
	return writeIfChanged(s.settingsPath, text)
}

// CopyPath returns where the copy of the file at path is stored.
func (s LastGood) CopyPath(path string) string { return filepath.Join(s.copiesDir, path) }

// ReadFile returns the stored content of the file at path.
func (s LastGood) ReadFile(path string) ([]byte, error) { return os.ReadFile(s.CopyPath(path)) }

// HasCopy reports whether the file or directory at path has a copy.
func (s LastGood) HasCopy(path string) bool {
	_, err := os.Stat(s.CopyPath(path))
	return err == nil
}

// SaveFile stores the content of the file at path.
func (s LastGood) SaveFile(path string, content []byte) error {
	return writeIfChanged(s.CopyPath(path), content)
}

// Paths returns the files that have a copy.
func (s LastGood) Paths() (paths []string) {
	_ = filepath.WalkDir(s.copiesDir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		if err == nil && !e.IsDir() {
			paths = append(paths, strings.TrimPrefix(name, s.copiesDir))
		}
		return nil
	})
	return paths
}

// RemoveFile deletes the copy of a file, if there is one.
func (s LastGood) RemoveFile(path string) error { return removeDurably(s.CopyPath(path)) }

// RemoveSettings deletes the stored settings, if there are any.
func (s LastGood) RemoveSettings() error { return removeDurably(s.settingsPath) }

// writeIfChanged gives a private file this content, unless it has it already.
func writeIfChanged(name string, content []byte) error {
	if fileHasContent(name, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return fileutil.ReplaceAtomically(name, content)
}

// fileHasContent reports whether a file has this content, without holding a second copy of a large table in memory.
func fileHasContent(name string, content []byte) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	buffer := make([]byte, 64<<10)
	for {
		n, err := f.Read(buffer)
		if !bytes.HasPrefix(content, buffer[:n]) {
			return false
		}
		content = content[n:]
		if err != nil {
			return errors.Is(err, io.EOF) && len(content) == 0
		}
	}
}

// removeDurably deletes a file durably.
func removeDurably(name string) error {
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.Remove(name); err != nil {
		return err
	}
	return fileutil.SyncDir(filepath.Dir(name))
}
