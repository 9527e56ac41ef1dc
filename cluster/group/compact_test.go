package group

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/test/sim"
)

// An open view blocks the reclaimer, so its release must not depend on the reclaimer's next pass.
func TestInstalledSnapshotIsReleasedWithoutCompaction(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		var reported atomic.Uint64
		for _, b := range all {
			b.g.o.Applied = func(raft.ServerID) (uint64, bool) { return reported.Load(), true }
			b.run()
		}
		l := leader(t, all)
		if err := l.put("key"); err != nil {
			t.Fatal(err)
		}
		if _, _, err := l.g.chunks.Pin(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if !l.g.chunks.pins.Pinned(1) {
			t.Error("the snapshot was released while the followers were behind it")
		}
		reported.Store(l.g.Status().Applied)
		time.Sleep(2 * watchInterval)
		if l.g.chunks.pins.Pinned(1) {
			t.Error("the snapshot is still pinned after the followers have reached it")
		}
	})
}
