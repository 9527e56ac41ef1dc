package poison

import "github.com/cockroachdb/pebble/v2/vfs"

// Keep is the former name of Saver.
//
// Deprecated: Use [Saver].
func Keep(fs vfs.FS, dir string) func(shard uint16, index uint64, data []byte) (string, error) {
	return Saver(fs, dir)
}
