package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A response counts for the timeout that was agreed when the append was sent, but no longer than the leader
// now wants. A new voter has agreed to nothing.
func TestLeaseUsesAgreedTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := leaseOf("a", "b", "c")
		until := func(desc string, sent time.Time, want time.Duration) {
			t.Helper()
			if !l.IsValid(3, sent.Add(want-1)) || l.IsValid(3, sent.Add(want)) {
				t.Errorf("%s: the lease does not last exactly %s", desc, want)
			}
		}
		before := time.Now()
		time.Sleep(100 * time.Millisecond)
		l.Lengthen(3, "b", 2*time.Second, 1)
		l.confirm(3, "b", before)
		until("sent before", before, 800*time.Millisecond)
		l.confirm(3, "b", time.Now())
		until("sent since", time.Now(), 1600*time.Millisecond)
		l.Lengthen(2, "b", 5*time.Second, 9)
		l.confirm(3, "b", time.Now())
		until("agreed in an earlier term", time.Now(), 1600*time.Millisecond)
		l.Shorten(1500 * time.Millisecond)
		until("what is here when less is needed", time.Now(), 1200*time.Millisecond)
		l.confirm(3, "b", time.Now())
		until("what comes when less is needed", time.Now(), 1200*time.Millisecond)
		l.SetVoters([]raft.ServerID{"a", "c"})
		l.SetVoters([]raft.ServerID{"a", "b", "c"})
		l.confirm(3, "b", time.Now())
		until("who was made anew", time.Now(), 800*time.Millisecond)
		if l.Agreed(3, "b") != 0 {
			t.Error("Agreed() is not 0 for a voter that was added again")
		}
		l.Lengthen(4, "b", 2*time.Second, 1)
		l.confirm(4, "c", time.Now())
		if l.IsValid(3, time.Now()) || !l.IsValid(4, time.Now()) || l.IsValid(4, time.Now().Add(800*time.Millisecond)) {
			t.Error("an agreement with one follower or in one term counts for another")
		}
	})
}
