package group

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

func (b *testReplica) journal() *guardedLogStore {
	return &guardedLogStore{
		shardLog: b.o.Entries, Mark: b.o.HighWaterMark, Snapshots: b.o.Snapshots, LastApplied: b.o.State.Applied, Uncache: b.o.Entries.Uncache,
		BeforeStore: func() error { return nil }, OnSnapshotInstalled: func() {}, IsLeader: func() bool { return false },
	}
}

// fill appends entries of a term up to last.
func (b *testReplica) fill(term, last uint64) {
	b.t.Helper()
	tail, _ := b.o.Entries.Tail()
	var logs []*raft.Log
	for i := tail + 1; i <= last; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: term, Type: raft.LogCommand, Data: []byte(fmt.Sprint(i))})
	}
	if err := b.journal().StoreLogs(logs); err != nil {
		b.t.Fatal(err)
	}
	time.Sleep(200 * time.Millisecond) // until the high-water mark is on disk
}

// label creates a metadata-only snapshot at index and term.
func (b *testReplica) label(index, term uint64) {
	b.t.Helper()
	sink, err := b.o.Snapshots.Create(1, index, term, raft.Configuration{}, 1, nil)
	if err == nil {
		err = errors.Join(b.o.State.RaiseApplied(index, term), b.o.Flush(), sink.Close())
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

func withSingleReplica(t *testing.T, f func(t *testing.T, b *testReplica)) {
	t.Helper()
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) { f(t, all[0]) })
}

// A follower caches the entries that it has not applied yet, and reads older ones from disk.
func TestFollowerUncachesAppliedEntries(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		b.fill(1, 5)
		cached := func(index uint64) bool { // reads of a cached entry share memory
			var first, second raft.Log
			if err := errors.Join(b.o.Entries.GetLog(index, &first), b.o.Entries.GetLog(index, &second)); err != nil ||
				string(first.Data) != fmt.Sprint(index) {
				t.Fatalf("GetLog(%d) = %q, %v, want its index as data", index, first.Data, err)
			}
			return &first.Data[0] == &second.Data[0]
		}
		b.label(3, 1)
		b.fill(1, 6)
		if cached(3) || !cached(4) {
			t.Errorf("cached: applied entry %v, next entry %v, want false and true", cached(3), cached(4))
		}
	})
}

// Every legitimate truncation lowers the high-water mark first, so that a power loss before the next append
// does not look like data loss (PROTOCOL 7).
func TestTruncationLowersHighWaterMark(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		b.fill(1, 59)
		if at := highWaterPosition(b.o.HighWaterMark); at != (logPosition{Term: 1, Index: 59}) {
			t.Fatalf("mark = %v, want entry 59", at)
		}
		if err := b.journal().DeleteRange(30, 59); err != nil {
			t.Fatal(err)
		}
		if at := highWaterPosition(b.o.HighWaterMark); at != (logPosition{Term: 1, Index: 29}) {
			t.Errorf("mark after a conflict = %v, want entry 29", at)
		}
		if _, err := b.g.prepareStores(); err != nil {
			t.Error(err)
		}
		// Installing a snapshot deletes the whole log.
		b.label(20, 1)
		if err := b.journal().DeleteRange(1, 29); err != nil {
			t.Fatal(err)
		}
		if at := highWaterPosition(b.o.HighWaterMark); at != (logPosition{Term: 1, Index: 20}) {
			t.Errorf("mark after installing a snapshot = %v, want entry 20", at)
		}
		if _, err := b.g.prepareStores(); err != nil {
			t.Error(err)
		}
	})
}

// Installing a snapshot reopens the replica if the log extends beyond it or has a different entry there,
// because Raft would rely on the deleted entries.
func TestSnapshotOverConflictingLogReopens(t *testing.T) {
	for _, c := range []struct {
		label, term uint64
		reopens     bool
	}{{50, 1, true}, {58, 2, true}, {59, 2, true}, {59, 1, false}, {60, 1, false}, {60, 2, false}} {
		withSingleReplica(t, func(t *testing.T, b *testReplica) {
			b.fill(1, 59)
			b.label(c.label, c.term)
			j, reopens := b.journal(), false
			j.OnSnapshotInstalled = func() { reopens = true }
			if err := j.DeleteRange(1, 59); err != nil {
				t.Fatal(err)
			}
			if reopens != c.reopens {
				t.Errorf("snapshot at %d of term %d over a log to 59 of term 1: reopened = %t, want %t", c.label, c.term, reopens, c.reopens)
			}
		})
	}
}

// Compaction retains the entry at the snapshot's index, which shows that the log continues from the snapshot.
func TestCompactionKeepsEntryAtSnapshotIndex(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		b.fill(1, 59)
		b.label(23, 1)
		if err := b.journal().DeleteRange(1, 23); err != nil {
			t.Fatal(err)
		}
		if first, _ := b.o.Entries.FirstIndex(); first != 23 {
			t.Errorf("FirstIndex() = %d, want 23", first)
		}
		if _, err := b.g.prepareStores(); err != nil {
			t.Fatal(err)
		}
		if last, _ := b.o.Entries.Tail(); last != 59 {
			t.Errorf("Tail() = %d, want 59", last)
		}
	})
}

// A log that disagrees with the snapshot is deleted completely (PROTOCOL 6).
func TestDivergedLogIsDropped(t *testing.T) {
	for _, c := range []struct {
		label, term uint64
		kept        bool
	}{{23, 1, true}, {23, 2, false}, {80, 2, false}} {
		withSingleReplica(t, func(t *testing.T, b *testReplica) {
			b.fill(1, 59)
			b.label(c.label, c.term)
			if _, err := b.g.prepareStores(); err != nil {
				t.Fatal(err)
			}
			if last, _ := b.o.Entries.Tail(); (last == 59) != c.kept {
				t.Errorf("snapshot at %d of term %d: Tail() = %d, want the log kept = %t", c.label, c.term, last, c.kept)
			}
			if _, err := b.g.prepareStores(); err != nil {
				t.Errorf("snapshot at %d of term %d: second prepare() = %v, want nil", c.label, c.term, err)
			}
		})
	}
}

// A leader with a slow disk must step down, unless most disks are slow.
func TestSlowDiskForcesStepDownUnlessExcused(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		excused := false
		b.g.o.MajorityHasSlowDisks = func() bool { return excused }
		b.disk.begin()
		written := make(chan error)
		go func() { written <- b.o.Entries.SetUint64([]byte("test"), 1) }()
		time.Sleep(SlowDiskAge / 2)
		if b.g.mustStepDown() {
			t.Error("mustStepDown() = true before SlowDisk has passed")
		}
		time.Sleep(SlowDiskAge)
		if !b.g.mustStepDown() {
			t.Error("mustStepDown() = false after SlowDisk has passed")
		}
		if excused = true; b.g.mustStepDown() {
			t.Error("mustStepDown() = true although most disks are slow")
		}
		b.disk.end()
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}

// A group that is not running returns ErrNotLeader.
func TestClosedGroupReturnsErrNotLeader(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		if _, err := b.g.Propose(context.Background(), 1, []byte("a")); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Propose() = %v, want ErrNotLeader", err)
		}
		if err := b.g.Barrier(context.Background()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Barrier() = %v, want ErrNotLeader", err)
		}
		if err := b.g.Transfer(context.Background(), "n2/i"); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Transfer() = %v, want ErrNotLeader", err)
		}
		if _, ok := b.g.Term(); ok || b.g.Leader() != "" {
			t.Error("Term() or Leader() reports a leader in a closed group")
		}
	})
}

// Leadership may be lost while a replica closes. Raft's main loop, which the final snapshot needs, must not
// block on that notification.
func TestCloseDrainsLeadershipNotifications(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, net *sim.Network, all []*testReplica) {
		all[1].passive = true
		all[1].run()
		ctx, closePort := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- all[0].port.Run(ctx) }()
		r, err := all[0].g.open()
		if err != nil {
			t.Fatal(err)
		}
		if won := <-r.leadershipChanged; !won {
			t.Fatal("n1 does not lead")
		}
		if err := r.raft.Apply([]byte("1"), time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		r.leadershipChanged <- true // fill the channel
		net.Partition("n1", "n2")
		time.Sleep(5 * time.Second) // virtual time, until leadership is lost
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			r.close()
		}()
		select {
		case <-closed:
		case <-time.After(time.Minute):
			t.Error("close() is blocked on the leadership notification")
			<-r.leadershipChanged
			<-closed
		}
		closePort()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// An entry committed after the node's store has failed is not acknowledged, because it may not have been
// applied here.
func TestNothingIsAcknowledgedOnAFailedStore(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		var failed atomic.Bool
		b.o.StoreErr = func() error {
			if failed.Load() {
				return errors.New("the disk is gone")
			}
			return nil
		}
		var err error
		if b.g, err = New(b.o); err != nil {
			t.Fatal(err)
		}
		b.run()
		leader(t, []*testReplica{b})
		if err := b.put("1"); err != nil {
			t.Fatal(err)
		}
		failed.Store(true)
		if err := b.put("2"); !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("err = %v, want ErrUnknownOutcome", err)
		}
	})
}
