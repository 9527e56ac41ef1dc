package identity

import "github.com/cockroachdb/pebble/v2/vfs"

// StoredMap is like Identity.Map for a data directory that a node may be using. It writes nothing.
func StoredMap(fs vfs.FS, dir string) ([]byte, error) {
	return newIdentity(Options{FS: fs, Dir: dir}).Map()
}

// ReadMap is StoredMap on the operating system's file system.
func ReadMap(dir string) ([]byte, error) { return StoredMap(vfs.Default, dir) }
