package identity

import (
	"encoding/json"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// StoredMap is like Identity.Map for a data directory that a node may be using. It writes nothing.
func StoredMap(fs vfs.FS, dir string) ([]byte, error) {
	return newIdentity(Options{FS: fs, Dir: dir}).Map()
}

// ReadMap is StoredMap on the operating system's file system.
func ReadMap(dir string) ([]byte, error) { return StoredMap(vfs.Default, dir) }

// StoredName returns the name of the node that a data directory belongs to, or "" if its identity is missing or damaged.
func StoredName(dir string) string {
	text, _, err := newIdentity(Options{FS: vfs.Default, Dir: dir}).readFile("id")
	var id record
	if err != nil || json.Unmarshal(text, &id) != nil {
		return ""
	}
	return id.Node
}
