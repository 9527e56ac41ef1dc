package group

import (
	"sync/atomic"
	"testing"

	"quorumta/test/sim"
)

// forceSnapshotTransfer makes a follower miss entries that the leader then compacts. before is called while it
// is partitioned.
func forceSnapshotTransfer(t *testing.T, net *sim.Network, all []*testReplica, before func(follower *testReplica)) (ldr, follower *testReplica) {
	t.Helper()
	ldr = leader(t, all)
	ldr.load(0, 3)
	follower = except(all, ldr)[0]
	wait(t, "the follower has what the leader has", func() bool { return follower.loaded(2) })
	for _, b := range except(all, follower) {
		net.Partition(follower.name, b.name)
	}
	before(follower)
	ldr.load(3, 6)
	r, err := ldr.g.replica()
	if err != nil {
		t.Fatal(err)
	}
	r.takeSnapshot()
	net.Heal()
	return ldr, follower
}

// runWithShortLogs starts the replicas with no log retained before a snapshot.
func runWithShortLogs(t *testing.T, all []*testReplica) {
	t.Helper()
	for _, b := range all {
		b.o.TrailingBytes = 1
		var err error
		if b.g, err = New(b.o); err != nil {
			t.Fatal(err)
		}
		b.run()
	}
}

// A follower receives a newer snapshot while its own is waiting for the disk. Raft then takes the older one
// for the newest, and would reject the entries after the other.
func TestAnOldSnapshotDoesNotHideANewOne(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		var slow atomic.Bool
		synced, done := make(chan struct{}), make(chan struct{})
		for _, b := range all {
			flush := b.o.Flush
			b.o.Flush = func() error {
				if slow.CompareAndSwap(true, false) {
					<-synced
				}
				return flush()
			}
		}
		runWithShortLogs(t, all)
		ldr, follower := forceSnapshotTransfer(t, net, all, func(follower *testReplica) {
			r, err := follower.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			slow.Store(true)
			go func() {
				defer close(done)
				r.takeSnapshot()
			}()
			wait(t, "it waits for the disk", func() bool { return !slow.Load() })
		})
		wait(t, "the follower has the leader's snapshot", func() bool { return follower.loaded(5) })
		close(synced)
		<-done
		ldr.load(6, 7)
		wait(t, "the follower goes on", func() bool { return follower.loaded(6) })
	})
}

// A received snapshot that temporarily cannot be opened is restored later. Raft would otherwise continue
// without it.
func TestASnapshotThatCannotBeOpenedIsRestoredLater(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		runWithShortLogs(t, all)
		ldr, follower := forceSnapshotTransfer(t, net, all, func(follower *testReplica) { follower.disk.unread.Store(1) })
		wait(t, "the follower has the leader's snapshot", func() bool { return follower.loaded(5) })
		if follower.disk.unread.Load() >= 0 {
			t.Error("the injected open error was never triggered")
		}
		ldr.load(6, 7)
		wait(t, "the follower goes on", func() bool { return follower.loaded(6) })
	})
}
