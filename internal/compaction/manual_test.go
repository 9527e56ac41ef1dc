package compaction

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestWaitingCompactionCanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewScheduler()
		o := &pebble.Options{FS: vfs.NewMem(), DisableAutomaticCompactions: true}
		o.Experimental.CompactionScheduler = s
		db, err := pebble.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		keys := pebble.KeyRange{Start: []byte("a"), End: []byte("b")}
		if err := errors.Join(db.Set(keys.Start, nil, nil), db.Flush()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		granted, other := s.TrySchedule() // stands for another compaction, which uses up the limit
		if !granted {
			t.Fatal("TrySchedule() = false for an idle database")
		}
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- s.Compact(ctx, db, keys) }()
		synctest.Wait()
		cancel()
		if err := <-result; err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("Compact() = %v, want nil or context.Canceled", err)
		}
		other.Done()
		synctest.Wait()
		if err := s.Compact(t.Context(), db, keys); err != nil || db.Metrics().Levels[0].TablesCount != 0 {
			t.Errorf("the next Compact() = %v, want it to empty level 0", err)
		}
	})
}
