package node

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// minFreeDiskBytes returns the effective value of keep.free_disk. The data directory need not exist yet.
func (n *node) minFreeDiskBytes() uint64 {
	disk := n.machine.disk
	if disk == nil {
		disk = vfs.Default
	}
	for dir := n.startConfig.DataDir; ; dir = filepath.Dir(dir) {
		usage, err := disk.GetDiskUsage(dir)
		if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return n.startConfig.FreeDiskBytes(usage.TotalBytes)
		}
	}
}
