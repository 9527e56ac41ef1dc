// Package durable performs atomic file replacement and creation for small files, which survive a power loss
// once the call has returned. Callers must serialize writes to the same path.
package durable

import (
	"errors"
	"os"
	"path/filepath"
)

// Create writes a new file with mode 0600. It fails with fs.ErrExist if the file exists.
func Create(path string, text []byte) error {
	return writeSynced(path, os.O_EXCL, text)
}

// Replace atomically replaces or creates a file, with mode 0600.
func Replace(path string, text []byte) error {
	if err := writeSynced(path+".new", os.O_TRUNC, text); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return Names(filepath.Dir(path))
}

// Names syncs a directory, which makes creations, renames and removals in it durable.
func Names(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// writeSynced writes a file, opened with the additional flag, and syncs it and its directory.
func writeSynced(path string, flag int, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return Names(filepath.Dir(path))
}
