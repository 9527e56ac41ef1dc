package failures

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/event"
)

// This holds for local entries and for those from nodes with a correct clock.
func TestClockCorrectionDoesNotAgeEntries(t *testing.T) {
	for _, wrong := range []time.Duration{-6 * 24 * time.Hour, 6 * 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Options{Now: func() time.Time { return time.Now().Add(wrong) }})
			own, remote := HostKey("mx", "192.0.2.1:25"), HostKey("mx", "192.0.2.2:25")
			b.RecordFailure("", own, event.ErrorRefused, bad)
			b.SetNextRetry([]Key{own}, time.Now().Add(wrong+time.Hour), false)
			time.Sleep(time.Minute)
			now := time.Now()
			_, _ = b.HandleBatch(t.Context(), Batch{Entries: []Entry{{Key: remote, First: now, Last: now, Next: now.Add(time.Hour)}}})
			wrong = 0
			time.Sleep(time.Minute)
			for key, age := range map[Key]time.Duration{own: 2 * time.Minute, remote: time.Minute} {
				f, ok := b.Get(key)
				if f = f.Shifted(b.ClockLag(time.Now())); !ok || time.Since(f.First) != age ||
					time.Since(f.Last) != age || time.Until(f.Next) != time.Hour-age {
					t.Errorf("Get(%s) = %+v, %v, want a failure of age %v", key, f, ok, age)
				}
			}
		})
	}
}
