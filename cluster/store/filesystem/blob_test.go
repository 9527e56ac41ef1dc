package filesystem

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// The node hears that a blob file cannot be written, and has time to end, before
// Pebble does: Pebble panics.
func TestAFailedBlobIsReportedBeforePebbleIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fault := &errorfs.Toggle{Injector: errorfs.ErrInjected.If(errorfs.Writes)}
		told := 0
		fs := ReportBlobs(errorfs.Wrap(vfs.NewMem(), fault), func(error) { told++ })
		create := func(name string) vfs.File {
			f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			return f
		}
		table, blob := create("1.sst"), create("2.blob")
		if told != 0 {
			t.Error("told of a write that went well")
		}
		fault.On()
		if err := table.Sync(); err == nil || told != 0 {
			t.Errorf("a table: %v, told %d times; Pebble does that", err, told)
		}
		began := time.Now()
		if err := blob.Sync(); err == nil || told != 1 {
			t.Errorf("a blob file: %v, told %d times", err, told)
		}
		if held := time.Since(began); held != lastWords {
			t.Errorf("Pebble is told after %v", held)
		}
	})
}

// What is written to a blob file waits for more, and is in the file before a sync or the end.
func TestABlobIsWholeWhenItIsSynced(t *testing.T) {
	for name, act := range map[string]func(vfs.File) error{
		"Sync": vfs.File.Sync, "SyncData": vfs.File.SyncData, "Close": vfs.File.Close,
		"SyncTo": func(f vfs.File) error { _, err := f.SyncTo(4); return err },
	} {
		mem := vfs.NewMem()
		f, err := ReportBlobs(mem, func(err error) { t.Error(err) }).Create("1.blob", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		size := func() int64 {
			info, err := mem.Stat("1.blob")
			if err != nil {
				t.Fatal(err)
			}
			return info.Size()
		}
		if _, err := f.Write([]byte("mail")); err != nil || size() != 0 {
			t.Errorf("%d bytes are written at once, %v", size(), err)
		}
		if err := act(f); err != nil || size() != 4 {
			t.Errorf("%s: %d bytes, %v", name, size(), err)
		}
	}
}
