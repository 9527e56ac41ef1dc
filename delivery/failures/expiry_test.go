package failures

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/event"
)

func TestFailureKeepsItsAgeOnlyWhileItIsRetried(t *testing.T) {
	const day = 24 * time.Hour
	for name, x := range map[string]struct {
		interval, gap   time.Duration
		sameMail, keeps bool
	}{
		"on schedule":           {6 * time.Hour, 6 * time.Hour, false, true},
		"a very long interval":  {3 * day, 3 * day, false, true},
		"a late retry":          {15 * time.Minute, 20 * time.Hour, true, true},
		"a quiet hour":          {15 * time.Minute, time.Hour, false, false},
		"every night":           {15 * time.Minute, day, false, false},
		"mail held for days":    {15 * time.Minute, 5 * day, true, false},
		"no retry time, hours":  {0, 6 * time.Hour, false, true},
		"no retry time, a week": {0, 6 * day, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{books: map[string]*Table{}, cut: map[string]bool{}}
			a, b := c.join(t, "a"), c.join(t, "b")
			h := HostKey("mx", "192.0.2.1:25")
			start := time.Now()
			want := start
			for range 5 {
				if x.sameMail {
					a.RecordRetry(h, time.Since(start))
				}
				if !x.keeps {
					want = time.Now()
				}
				a.RecordFailure("", h, event.ErrorRefused, bad)
				if x.interval > 0 {
					a.SetNextRetry([]Key{h}, time.Now().Add(x.interval), false)
				}
				time.Sleep(time.Second)
				if f, _ := b.Get(h); !f.First.Equal(want) {
					t.Fatalf("%s: failing since %v, want %v", name, f.First, want)
				}
				time.Sleep(x.gap)
			}
			if !a.RecordSuccess(h, nil) {
				t.Errorf("%s: the recovery was not reported", name)
			}
			time.Sleep(8 * day)
			if all, _ := b.HandleBatch(t.Context(), Batch{All: true}); len(all.Entries) > 0 {
				t.Errorf("%s: expired entries remain: %v", name, all.Entries)
			}
		})
	}
}
