package site

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/state"
)

func TestStaleRarelyReadsMessagesIfManyDestinationsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 2000
		set := New(Options{})
		m := &state.Message{Recipients: []state.Recipient{{Phase: state.Pending}}}
		for i := range count {
			set.Site(route.Target{Key: fmt.Sprint("mx", i)}).RecordFailure(m, 0, Undelivered{})
		}
		reads := 0
		countStale := func() (stale int) {
			for _, s := range set.All() {
				if s.Stale(func(mail.MessageID) *state.Message { reads++; return m }) {
					stale++
				}
			}
			return stale
		}
		for range 10 {
			if stale := countStale(); stale > 0 || reads != count {
				t.Fatalf("%d destinations are stale after %d reads, want none after %d", stale, reads, count)
			}
			time.Sleep(5 * time.Second)
		}
		m = nil
		time.Sleep(count * confirmationSpacing)
		if stale := countStale(); stale != count {
			t.Errorf("%d destinations are stale without their mail, want %d", stale, count)
		}
	})
}
