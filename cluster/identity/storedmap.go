package identity

import "github.com/cockroachdb/pebble/v2/vfs"

// StoredMap is like Identity.Map for a data directory that a node may be using. It writes nothing.
func StoredMap(fs vfs.FS, dir string) ([]byte, error) {
	i := &Identity{owner: Owner{FS: fs, Dir: dir}}
	return i.Map()
}
