package group

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// After a barrier, which the FSM never sees, a snapshot's index exceeds the applied index, which is therefore
// raised first (PROTOCOL 1).
func TestSnapshotAfterBarrierRaisesAppliedIndex(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		b.run()
		leader(t, []*testReplica{b})
		if err := b.put("a"); err != nil {
			t.Fatal(err)
		}
		if err := b.g.Barrier(context.Background()); err != nil {
			t.Fatal(err)
		}
		applied, _ := b.o.State.Applied()
		r, err := b.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		r.takeSnapshot()
		label, term := b.o.Snapshots.LastIncluded()
		if label <= applied {
			t.Fatalf("snapshot index = %d, want more than the applied index %d", label, applied)
		}
		if now, nowTerm := b.o.State.Applied(); now != label || nowTerm != term || b.o.State.Durable() < label {
			t.Errorf("Applied() = %d in term %d and Durable() = %d, want the snapshot's %d in term %d", now, nowTerm, b.o.State.Durable(), label, term)
		}
		b.g.Reopen("test")
		wait(t, "it goes on", func() bool { return b.put("b") == nil })
	})
}

// A state that is behind its snapshot is never sent to another replica (PROTOCOL 5).
func TestStateBehindItsSnapshotIsNotSent(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b, ahead := all[0], all[1]
		b.label(20, 1)
		labels, err := b.o.Snapshots.List()
		if err != nil || len(labels) != 1 {
			t.Fatalf("List() = %v, %v, want one snapshot", labels, err)
		}
		_, r, err := b.o.Snapshots.Open(labels[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		// An interrupted restore leaves less data than the snapshot claims.
		u := ahead.o.State.Update()
		u.Set([]byte("k"), bytes.Repeat([]byte("v"), 1000))
		u.Commit(30, 1, [32]byte{})
		view := ahead.o.State.View()
		var whole bytes.Buffer
		if _, err := view.WriteTo(&whole); err != nil {
			t.Fatal(err)
		}
		view.Close()
		if err := b.o.State.Restore(io.LimitReader(&whole, int64(whole.Len()/2))); err == nil {
			t.Fatal("Restore() of half a stream succeeded, want an error")
		}
		if _, r, err := b.o.Snapshots.Open(labels[0].ID); err == nil {
			t.Errorf("Open() of a state behind its snapshot succeeded, want an error (Close() = %v)", r.Close())
		}
	})
}

// Raft's configuration has the values that the protocol relies on (PROTOCOL 26, 27, 29).
func TestRaftSettings(t *testing.T) {
	c := raftConfig(Options{Self: "n1/i", HeartbeatTimeout: time.Second, Log: slog.New(slog.DiscardHandler)})
	if c.HeartbeatTimeout != time.Second || c.ElectionTimeout != time.Second || c.LeaderLeaseTimeout != 800*time.Millisecond {
		t.Errorf("heartbeat %v, election %v, lease %v, want 1s, 1s, 800ms", c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout)
	}
	if c.ShutdownOnRemove || c.PreVoteDisabled || !c.BatchApplyCh || c.MaxAppendEntries != 64 || !c.NoSnapshotRestoreOnStart {
		t.Errorf("raftConfig() = %+v, want pre-votes, batching, 64 entries per append, and no shutdown on removal or restore on start", c)
	}
	if err := raft.ValidateConfig(c); err != nil {
		t.Error(err)
	}
}

// A leader that depends on one follower tolerates its silence for longer than the library's default of 500 ms
// (PROTOCOL 27).
func TestLeaderToleratesShortSilence(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		i := slices.Index(all, first)
		dead, only := all[(i+1)%3], all[(i+2)%3]
		dead.stop()
		dead.stop = nil
		time.Sleep(2 * time.Second)
		term := first.g.Status().Term
		for range 5 {
			net.Pause(only.name)
			time.Sleep(580 * time.Millisecond)
			net.Resume(only.name)
			time.Sleep(2 * time.Second)
		}
		if now := first.g.Status(); now.Term != term || !now.IsLeader {
			t.Errorf("term = %d, want %d; Leads = %t, want true", now.Term, term, now.IsLeader)
		}
		if err := first.put("a"); err != nil && !errors.Is(err, ErrUnknownOutcome) {
			t.Error(err)
		}
	})
}

// A leader that was paused for almost a second regains leadership if its followers are still waiting for it.
func TestPausedLeaderRegainsLeadership(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		followers := without(all, first)
		net.Partition(followers[0].name, followers[1].name) // or they would elect another leader
		time.Sleep(2 * time.Second)
		term := first.g.Status().Term
		for range 8 {
			net.Pause(first.name)
			time.Sleep(850 * time.Millisecond)
			net.Resume(first.name)
			time.Sleep(200 * time.Millisecond)
			if err := first.put("a"); err != nil {
				t.Errorf("Propose() after the pause = %v, want nil", err)
			}
			time.Sleep(12 * time.Second)
		}
		if now := first.g.Status(); now.Term == term || !now.IsLeader {
			t.Errorf("term = %d, want more than %d; Leads = %t, want true", now.Term, term, now.IsLeader)
		}
	})
}
