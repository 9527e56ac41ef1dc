package identity

import "github.com/cockroachdb/pebble/v2/vfs"

// ReadMap is Identity.Map for the data directory of a node that may be running. Unlike Open, it never writes.
func ReadMap(dir string) ([]byte, error) {
	i := &Identity{owner: Owner{FS: vfs.Default, Dir: dir}}
	return i.Map()
}
