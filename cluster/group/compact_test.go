package group

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
	"quorumta/test/sim"
)

// An open view blocks the reclaimer, so its release must not depend on the reclaimer's next pass.
func TestInstalledSnapshotIsReleasedWithoutCompaction(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		var reported atomic.Uint64
		for _, b := range all {
			b.g.o.PeerApplied = func(raft.ServerID) (uint64, bool) { return reported.Load(), true }
			b.run()
		}
		l := leader(t, all)
		if err := l.put("key"); err != nil {
			t.Fatal(err)
		}
		if _, err := l.g.chunks.pins.Pin(t.Context(), 1, 1, 0, func() snapshot.PinnableView { return l.g.View() }); err != nil {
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

// Raft sends a small snapshot from a view of its own. A pin would block the reclaimer until every follower has
// caught up, which never happens while one of them is down or needs one snapshot after another.
func TestSmallSnapshotLeavesNoPin(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		l := leader(t, all)
		if err := l.put("key"); err != nil {
			t.Fatal(err)
		}
		_, size, err := l.g.chunks.Pin(t.Context(), 1)
		if err != nil || size == 0 || size > maxUnchunkedBytes {
			t.Fatalf("Pin() = %d bytes, %v; want a small snapshot", size, err)
		}
		if l.g.chunks.pins.Pinned(1) {
			t.Error("the view is still pinned, although no follower will fetch it")
		}
	})
}
