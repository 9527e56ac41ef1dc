package filesystem

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Syncs of new and recycled WALs are timed, and those of other files are not.
func TestSyncsOfWALsAreTimed(t *testing.T) {
	syncs := 0
	fs := TimeSyncs(vfs.NewMem(), func(time.Duration) { syncs++ })
	sync := func(f vfs.File, err error) {
		t.Helper()
		if err == nil {
			err = f.Sync()
		}
		if err == nil {
			err = f.SyncData()
		}
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	sync(fs.Create("1.log", vfs.WriteCategoryUnspecified))
	sync(fs.ReuseForWrite("1.log", "2.log", vfs.WriteCategoryUnspecified))
	sync(fs.Create("3.sst", vfs.WriteCategoryUnspecified))
	if syncs != 4 {
		t.Errorf("%d syncs were timed, want 4", syncs)
	}
}
