package filesystem

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// EvictBlobs returns a file system that evicts each blob file from the page cache once it is written. Only a
// replica that is far behind reads log entries again. Cached, they would displace more useful pages, and a
// fresh page costs more than a recently freed one.
func EvictBlobs(fs vfs.FS) vfs.FS { return evictingFS{fs} }

type evictingFS struct{ vfs.FS }

// Create implements vfs.FS.
func (fs evictingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".blob") || f.Fd() == vfs.InvalidFd {
		return f, err
	}
	return evictingFile{f}, nil
}

// evictingFile evicts its pages when it is closed. Pebble has synced it by then, and any dirty page stays, so
// no data is lost.
type evictingFile struct{ vfs.File }

// Close implements vfs.File.
func (f evictingFile) Close() error {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	return f.File.Close()
}
