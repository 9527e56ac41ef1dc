package index

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/testenv"
)

// nearlyFullFS is a disk with an adjustable amount of free space.
type nearlyFullFS struct {
	vfs.FS
	left *atomic.Uint64
}

func (d nearlyFullFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.left.Load()}, nil
}

// The index deletes itself when the disk is nearly full, because mail needs the space.
func TestIndexIsDeletedWhenDiskIsNearlyFull(t *testing.T) {
	disk := nearlyFullFS{vfs.Default, new(atomic.Uint64)}
	disk.left.Store(minFreeBytesToRebuild)
	x, _ := startIndex(t, disk)
	disk.left.Store(minFreeBytesToKeep - 1)
	testenv.WaitFor(t, 2*time.Minute, "the index to be deleted from a nearly full disk", func() bool {
		_, err := os.Stat(x.o.Dir)
		return os.IsNotExist(err)
	})
}
