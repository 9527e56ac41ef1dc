package filesystem

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A failed blob file write is reported early enough for the node to exit before Pebble sees it and panics.
func TestBlobFailureIsReportedBeforePebbleSeesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fault := &errorfs.Toggle{Injector: errorfs.ErrInjected.If(errorfs.Writes)}
		reported := 0
		fs := ReportBlobErrors(errorfs.Wrap(vfs.NewMem(), fault), func(error) { reported++ })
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
		if reported != 0 {
			t.Error("a successful write was reported as failed")
		}
		fault.On()
		if err := table.Sync(); err == nil || reported != 0 {
			t.Errorf("Sync of a table = %v with %d reports, want an error and no report", err, reported)
		}
		start := time.Now()
		if err := blob.Sync(); err == nil || reported != 1 {
			t.Errorf("Sync of a blob file = %v with %d reports, want an error and 1 report", err, reported)
		}
		if held := time.Since(start); held != blobFailureDelay {
			t.Errorf("the error was returned after %v, want blobFailureDelay", held)
		}
	})
}
