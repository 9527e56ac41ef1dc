package index

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"quorumta/internal/testenv"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// refusing returns a file system whose n-th write fails.
func refusing(n int64) (fs vfs.FS, refused func() bool) {
	writes := new(atomic.Int64)
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && writes.Add(1) == n {
			return fmt.Errorf("%v is refused", op.Kind)
		}
		return nil
	})), func() bool { return writes.Load() >= n }
}

// Whichever write fails, the index recovers or is rebuilt.
func TestIndexSurvivesAnyFailedWrite(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for n := int64(1); ; n++ {
		if !survives(t, n) {
			t.Logf("%d writes", n-1)
			return
		}
	}
}

// survives runs an index whose n-th write fails, and reports whether that write happened.
func survives(t *testing.T, n int64) bool {
	fs, refused := refusing(n)
	rows, records := &state.MemoryRows{}, &feed.Feed[state.Record]{}
	x := New(Options{Dir: "index", FS: fs, Log: slog.New(slog.DiscardHandler),
		View: func(_ uint16, f func(state.Reader)) error { f(rows); return nil }})
	x.Follow(1, records)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { x.Run(ctx); close(ended) }()
	ready(t, x)
	s := x.shard(1)
	for i := range 8 {
		x.mu.RLock()
		s.mu.Lock()
		if x.db != nil && s.loaded {
			for m := range 20 {
				_ = s.indexRecords([]state.Record{*acceptedRecord(20*i+m, 1)}, nil)
			}
			x.fail(s.write(&s.live))
		}
		s.mu.Unlock()
		x.mu.RUnlock()
		ready(t, x)
	}
	old := refused()
	cancel()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatalf("Run() did not return after write %d failed", n)
	}
	return old
}
