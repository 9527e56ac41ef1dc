package compaction

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// observed is a Scheduler that counts its calls to the database.
type observed struct {
	*Scheduler
	pebble.DBForCompaction
	polls atomic.Int32
}

func (o *observed) Register(n int, db pebble.DBForCompaction) {
	o.DBForCompaction = db
	o.Scheduler.Register(n, o)
}

func (o *observed) GetAllowedWithoutPermission() int {
	o.polls.Add(1)
	return o.DBForCompaction.GetAllowedWithoutPermission()
}

func TestDatabaseIsCompactedAndThenLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &observed{Scheduler: NewScheduler()}
		var running atomic.Int32
		o := &pebble.Options{FS: vfs.NewMem(), L0CompactionThreshold: 2, EventListener: &pebble.EventListener{
			CompactionBegin: func(pebble.CompactionInfo) {
				if running.Add(1) > 1 {
					t.Error("two compactions are running, want at most one")
				}
			},
			CompactionEnd: func(pebble.CompactionInfo) { running.Add(-1) },
		}}
		o.Experimental.CompactionScheduler = s
		db, err := pebble.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		for _, manual := range []bool{true, false} {
			var writers sync.WaitGroup
			for writer := range 4 {
				writers.Go(func() {
					for range 50 { // writes would stall without compactions
						key := fmt.Append(nil, writer)
						if err := db.Set(key, key, nil); err != nil || db.Flush() != nil {
							t.Error("cannot write")
						}
						if manual && db.Compact(t.Context(), key, append(key, 0), false) != nil {
							t.Error("cannot compact")
						}
					}
				})
			}
			writers.Wait()
			time.Sleep(time.Minute)
			s.polls.Store(0)
			time.Sleep(time.Minute)
			if polls, levels := s.polls.Load(), db.Metrics().Levels[0].Sublevels; polls > 0 || levels > 2 {
				t.Errorf("manual=%t: the idle database was polled %d times and has %d sublevels, want 0 and at most 2", manual, polls, levels)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	})
}
