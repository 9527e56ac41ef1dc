package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// An inline entry needs only the WAL's sync, which does not cover the bulk data of the entry before it.
func TestInlineEntryWaitsForEarlierBulkData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			isSync := op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSync
			if isSync && strings.HasSuffix(op.Path, ".bulk") {
				<-release
			}
			return nil
		}))
		s := openWith(t, options(t, fs))
		defer mustClose(t, s)
		l := logOf(t, s)
		var reported atomic.Int32
		for i, size := range []int{100_000, 100} {
			index := uint64(i + 1)
			if err := l.StoreAsync(entries(index, index, 1, size), func() { reported.Add(1) }); err != nil {
				t.Error(err)
			}
		}
		stored := make(chan error, 1)
		go func() { stored <- l.StoreLogs(entries(3, 3, 1, 100)) }()
		synctest.Wait()
		if len(stored) > 0 {
			t.Error("StoreLogs returned before the bulk file's sync")
		}
		if l.Synced() != 0 || reported.Load() != 0 {
			t.Errorf("before the bulk file's sync: Synced() = %d with %d appends reported, want 0 and 0", l.Synced(), reported.Load())
		}
		close(release)
		if err := <-stored; err != nil {
			t.Error(err)
		}
		if err := l.AwaitSynced(2); err != nil || reported.Load() != 2 {
			t.Errorf("after the sync: Await() = %v with %d appends reported, want nil and 2", err, reported.Load())
		}
	})
}
