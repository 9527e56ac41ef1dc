package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// load proposes entries of 50 kB, numbered from from up to to.
func (b *testReplica) load(from, to int) {
	b.t.Helper()
	for i := from; i < to; i++ {
		if err := b.put(fmt.Sprintf("%04d", i) + strings.Repeat("x", 50_000)); err != nil {
			b.t.Fatal(err)
		}
	}
}

func (b *testReplica) loaded(i int) bool {
	return b.has(fmt.Sprintf("%04d", i) + strings.Repeat("x", 50_000))
}

// A large snapshot is fetched before Raft installs it, even if the link is cut, the follower restarts, or the
// leader compacts its log meanwhile (PROTOCOL 5).
func TestLargeStateIsFetched(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, failure := range []string{"none", "cut", "restart", "growth"} {
		synctest.Test(t, func(t *testing.T) {
			net, names := sim.NewNetwork(), []string{"n1", "n2"}
			founder := newMember(t, net, "n1", names, names[:1], vfs.NewCrashableMem())
			joiner := newMember(t, net, "n2", names, names[:1], vfs.NewCrashableMem())
			founder.o.TrailingBytes = 1
			var err error
			if founder.g, err = New(founder.o); err != nil {
				t.Fatal(err)
			}
			founder.run()
			joiner.run()
			all := []*testReplica{founder, joiner}
			leader(t, all)
			founder.load(0, 100)
			r, err := founder.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			r.takeSnapshot()
			reconfigure(t, all, "add", func(g *Group) error { return g.AddNonvoter(context.Background(), joiner.o.Self) })
			time.Sleep(40 * time.Millisecond)
			last := 99
			switch failure {
			case "cut":
				net.Partition("n1", "n2")
				time.Sleep(10 * time.Second)
				net.Heal()
			case "restart":
				joiner.end()
				time.Sleep(20 * time.Second)
				joiner = newMember(t, net, "n2", names, names[:1], joiner.fs)
				joiner.run()
				all[1] = joiner
			case "growth":
				founder.load(100, 130)
				r.takeSnapshot()
				last = 129
			}
			start := time.Now()
			wait(t, "the joiner has the state", func() bool { return joiner.loaded(0) && joiner.loaded(last) })
			elapsed := time.Since(start)
			if t.Logf("%s: it came after %v", failure, elapsed); elapsed > 10*time.Second {
				t.Errorf("%s: the snapshot took %v, want at most 10s", failure, elapsed)
			}
			if n := joiner.g.fetcher.InstalledCount(); n != 1 {
				t.Errorf("%s: InstalledCount() = %d, want 1", failure, n)
			}
			if names, err := joiner.fs.List("d/snapshots/1"); err != nil || len(names) != 1 {
				t.Errorf("%s: snapshot files after the restore = %q, %v, want one", failure, names, err)
			}
			addVoter(t, all, joiner)
			wait(t, "the two go on", func() bool { return leader(t, all).put("after") == nil })
			founder.end()
			joiner.end()
		})
	}
}

// The log after a snapshot is retained from when Raft opens the snapshot until it closes it. Otherwise the
// follower would install it and need another one at once (PROTOCOL 9).
func TestOpenSnapshotRetainsLog(t *testing.T) {
	for _, when := range []string{"manifest", "running snapshot", "slow restore"} {
		t.Run(when, func(t *testing.T) { compactWithOpenSnapshot(t, when) })
	}
}

func compactWithOpenSnapshot(t *testing.T, when string) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b := all[0]
		b.o.TrailingBytes = 1
		var err error
		if b.g, err = New(b.o); err != nil {
			t.Fatal(err)
		}
		b.run()
		leader(t, all).load(0, 100)
		r := b.g.mustReplica(t)
		r.takeSnapshot()
		labels, err := b.o.Snapshots.List()
		if err != nil {
			t.Fatal(err)
		}
		b.load(100, 103)
		var data io.ReadCloser
		opened := make(chan struct{})
		go func() {
			defer close(opened)
			_, data, err = r.agent.Store().Open(labels[0].ID)
		}()
		synctest.Wait() // the manifest's rate limit blocks Open
		switch when {
		case "manifest":
			r.takeSnapshot()
		case "running snapshot": // it has chosen its trailing entries before Open
			if err := r.raft.Snapshot().Error(); err != nil {
				t.Error(err)
			}
		case "slow restore":
			time.Sleep(2 * transferGap)
			b.g.CompactLog()
		}
		<-opened
		if err != nil {
			t.Fatal(err)
		}
		if first, _ := b.g.LogBounds(); first > labels[0].Index {
			t.Errorf("the log starts at %d, after the open snapshot at %d", first, labels[0].Index)
		}
		_ = data.Close()
		b.g.CompactLog()
		if first, _ := b.g.LogBounds(); first <= labels[0].Index {
			t.Errorf("the log still starts at %d after the snapshot was closed", first)
		}
	})
}

// On a low disk, free space comes before a follower's open snapshot.
func TestLowDiskCompactsPastOpenSnapshot(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		b := all[0]
		var low atomic.Bool
		b.o.LowOnDisk = low.Load
		var err error
		b.g, err = New(b.o)
		if err != nil {
			t.Fatal(err)
		}
		b.run()
		leader(t, all).load(0, 100)
		r := b.g.mustReplica(t)
		r.takeSnapshot()
		labels, err := b.o.Snapshots.List()
		if err != nil {
			t.Fatal(err)
		}
		snapshot, data, err := r.agent.Store().Open(labels[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		defer data.Close()
		b.load(100, 103)
		for _, isLow := range []bool{false, true} {
			low.Store(isLow)
			b.g.CompactLog()
			first, _ := b.g.LogBounds()
			if compacted := first > snapshot.Index; compacted != isLow {
				t.Errorf("low disk %v: the log starts at %d, and the open snapshot is at %d", isLow, first, snapshot.Index)
			}
		}
		if !b.loaded(0) || !b.loaded(102) {
			t.Error("the state lacks entries that were compacted")
		}
	})
}

// A snapshot may arrive after the replica has moved on, from a leader that missed the response or from a stale
// goroutine. Installing it would discard later entries.
func TestOutdatedSnapshotIsNotInstalled(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		for i := range 20 {
			if err := first.put(fmt.Sprint("k", i)); err != nil {
				t.Fatal(err)
			}
		}
		index, term := first.o.State.Applied()
		view := first.g.View()
		var stream bytes.Buffer
		_, err := view.WriteTo(&stream)
		view.Close()
		if err != nil {
			t.Fatal(err)
		}
		if err := first.put("later"); err != nil {
			t.Fatal(err)
		}
		follower := except(all, first)[0]
		wait(t, "the follower has what came later", func() bool { return follower.has("later") })
		r, err := follower.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		leading, err := first.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		send := func(index, term uint64) (resp raft.InstallSnapshotResponse, err error) {
			self := first.o.Self
			return resp, leading.transport.InstallSnapshot(follower.o.Self, raft.ServerAddress(follower.o.Self), &raft.InstallSnapshotRequest{
				ProtocolVersion: 3, ID: []byte(self), Addr: []byte(self), SnapshotVersion: 1,
				Term: term, LastLogIndex: index, LastLogTerm: term, Size: int64(stream.Len()),
				Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: leading.latestServers()}), ConfigurationIndex: 1,
			}, &resp, bytes.NewReader(stream.Bytes()))
		}
		last, _ := follower.o.Entries.Tail()
		if resp, err := send(index, term); err != nil || !resp.Success {
			t.Errorf("InstallSnapshot() of entries in the log = %+v, %v, want success", resp, err)
		}
		r.takeSnapshot()
		if err := follower.o.Entries.DeleteRange(1, index); err != nil { // as its own compaction would
			t.Fatal(err)
		}
		if resp, err := send(index, term); err != nil || !resp.Success || follower.machine.restored.Load() > 0 {
			t.Errorf("InstallSnapshot() of an older snapshot = %+v, %v, want success without a restore", resp, err)
		}
		sink, err := r.agent.Store().Create(1, last, term, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sink.Write(stream.Bytes()); err == nil {
			t.Error("Write() of an outdated snapshot succeeded, want an error")
		}
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
		if now, _ := follower.o.Entries.Tail(); now < last {
			t.Errorf("the log ends at %d, want at least %d", now, last)
		}
		if again, _ := follower.g.replica(); again != r {
			t.Error("the replica was reopened")
		}
		if err := first.put("after"); err != nil {
			t.Error(err)
		}
		wait(t, "the follower goes on", func() bool { return follower.has("after") })
	})
}

// If a received snapshot cannot be restored, the replica stops as damaged, because its old state is gone.
func TestFailedRestoreIsDamage(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		u := b.o.State.Update()
		u.Set([]byte("k"), bytes.Repeat([]byte("v"), 1000))
		u.Commit(30, 1, [32]byte{})
		view := b.o.State.View()
		var whole bytes.Buffer
		_, err := view.WriteTo(&whole)
		view.Close()
		if err != nil {
			t.Fatal(err)
		}
		b.run()
		wait(t, "it runs", func() bool { _, err := b.g.replica(); return err == nil })
		newer := bytes.Replace(whole.Bytes(), []byte("vvvv"), []byte("vvvw"), 1)
		if err := b.g.fsm.Restore(io.NopCloser(bytes.NewReader(newer))); err == nil {
			t.Fatal("Restore() of a corrupt stream succeeded, want an error")
		}
		if b.machine.restored.Load() == 0 {
			t.Error("the machine's Restored was not called")
		}
		wait(t, "it stops", func() bool { return errors.Is(b.g.Err(), store.ErrDamaged) })
	})
}

// A leader that has missed responses may resend entries that the follower has compacted. Rejecting them would
// make the leader fall back to a useless snapshot.
func TestResentCompactedEntriesAreAccepted(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.o.TrailingBytes = 1
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
			b.run()
		}
		first := leader(t, all)
		follower := except(all, first)[0]
		put := func(keys ...string) {
			for _, key := range keys {
				if err := first.put(key); err != nil {
					t.Fatal(err)
				}
				wait(t, "the follower has it", func() bool { return follower.has(key) })
			}
		}
		put("a", "b", "c", "d", "e", "f", "g", "h")
		follower.g.mustReplica(t).takeSnapshot()
		put("i", "j")
		begin, _ := follower.o.Entries.FirstIndex()
		last, _ := first.o.Entries.LastIndex()
		var logs []*raft.Log
		for i := uint64(3); i <= last; i++ {
			logs = append(logs, new(raft.Log))
			if err := first.o.Entries.GetLog(i, logs[i-3]); err != nil || begin < 7 {
				t.Fatalf("the follower's log starts at %d and GetLog() = %v, want at least 7 and nil", begin, err)
			}
		}
		trans, to, term := first.g.mustReplica(t).transport, follower.o.Self, logs[0].Term
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(first.o.Self), Addr: []byte(first.o.Self)}
		for _, entries := range [][]*raft.Log{logs[1:3], logs[1:]} {
			var resp raft.AppendEntriesResponse
			req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: 3, PrevLogTerm: term, Entries: entries, LeaderCommitIndex: last}
			if err := trans.AppendEntries(to, raft.ServerAddress(to), req, &resp); err != nil || !resp.Success {
				t.Errorf("AppendEntries() of %d entries = %+v, %v, want success", len(entries), resp, err)
			}
		}
		put("k")
		if follower.machine.restored.Load() > 0 {
			t.Error("the follower's state was replaced")
		}
	})
}

func (g *Group) mustReplica(t *testing.T) *replica {
	t.Helper()
	r, err := g.replica()
	if err != nil {
		t.Fatal(err)
	}
	return r
}
