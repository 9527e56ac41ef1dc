package index

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tight is a disk of which so much is left.
type tight struct {
	vfs.FS
	left *atomic.Uint64
}

func (d tight) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.left.Load()}, nil
}

// Where the disk is nearly full, the index gives its room back: mail needs it.
func TestTheIndexLeavesRoomForMail(t *testing.T) {
	disk := tight{vfs.Default, new(atomic.Uint64)}
	disk.left.Store(minFreeToRebuild)
	x, _ := follows(t, disk)
	disk.left.Store(minFreeToKeep - 1)
	for until := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Millisecond) {
		if _, err := os.Stat(x.o.Dir); os.IsNotExist(err) {
			return
		}
		if time.Now().After(until) {
			t.Fatal("the index stays where the disk is nearly full")
		}
	}
}
