// Package lastgood stores a copy of the settings and files that a node has accepted last.
//
// The copy lies next to the configuration file, so that it can be found when that file cannot be parsed, and so that
// no secret moves to another volume. Each file is replaced atomically. The package validates nothing.
package lastgood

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

	"quorumta/internal/config"
	"quorumta/internal/system/atomicfile"
)

// Store is the copy of one node's configuration. Calls that change it must not overlap.
type Store struct{ settings, copies string }

// Open returns the store of the configuration file at the absolute path. node is the name given on the command
// line, or "".
func Open(path, node string) Store {
	settings, copies := config.LastGoodPaths(path, node)
	return Store{settings, copies}
}

// Root returns the value for config.Options.Copies.
func (s Store) Root() string { return s.copies }

// Settings returns the stored settings. It refuses those of an account that could not replace the configuration file
// itself, because they choose the user and the commands of a node that root starts.
func (s Store) Settings() ([]byte, error) {
	top := filepath.Dir(filepath.Dir(s.settings))
	var own, dir syscall.Stat_t
	if err := errors.Join(syscall.Stat(top, &own), syscall.Stat(filepath.Dir(top), &dir)); err != nil {
		return nil, err
	}
	groupWrites := dir.Mode&(syscall.S_IWGRP|syscall.S_ISVTX) == syscall.S_IWGRP && own.Gid == dir.Gid
	if own.Uid != 0 && own.Uid != dir.Uid && !groupWrites {
		return nil, fmt.Errorf("%s belongs to an account that cannot write the configuration", top)
	}
	return os.ReadFile(s.settings)
}

// SaveSettings replaces the stored settings.
func (s Store) SaveSettings(text []byte) error {
	top := filepath.Dir(filepath.Dir(s.settings))
	if err := write(filepath.Join(top, ".gitignore"), []byte("*\n")); err != nil {
		return err
	}
	return write(s.settings, text)
}

// Path returns where the copy of the file at path is stored.
func (s Store) Path(path string) string { return filepath.Join(s.copies, path) }

// File returns the stored content of the file at path.
func (s Store) File(path string) ([]byte, error) { return os.ReadFile(s.Path(path)) }

// Has reports whether the file or directory at path has a copy.
func (s Store) Has(path string) bool {
	_, err := os.Stat(s.Path(path))
	return err == nil
}

// SaveFile stores the content of the file at path.
func (s Store) SaveFile(path string, content []byte) error {
	return write(s.Path(path), content)
}

// Paths returns the files that have a copy.
func (s Store) Paths() (paths []string) {
	_ = filepath.WalkDir(s.copies, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		if err == nil && !e.IsDir() {
			paths = append(paths, strings.TrimPrefix(name, s.copies))
		}
		return nil
	})
	return paths
}

// RemoveFile deletes the copy of a file, if there is one.
func (s Store) RemoveFile(path string) error { return remove(s.Path(path)) }

// RemoveSettings deletes the stored settings, if there are any.
func (s Store) RemoveSettings() error { return remove(s.settings) }

// write gives a private file this content, unless it has it already.
func write(name string, content []byte) error {
	if hasContent(name, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(name, content)
}

// hasContent reports whether a file has this content, without holding a second copy of a large table in memory.
func hasContent(name string, content []byte) bool {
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

// remove deletes a file durably.
func remove(name string) error {
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.Remove(name); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(name))
}
