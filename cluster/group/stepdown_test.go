package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/test/sim"
)

// stallInjector blocks disk writes between begin and end.
type stallInjector struct {
	now atomic.Pointer[chan struct{}]
	// unread is how many attempts to open a snapshot's data fail.
	unread atomic.Int32
	// If reads is set, table reads block instead of writes.
	reads atomic.Bool
}

var _ errorfs.Injector = (*stallInjector)(nil)

func (h *stallInjector) MaybeError(op errorfs.Op) error {
	hangs := op.Kind.ReadOrWrite() == errorfs.OpIsWrite
	if h.reads.Load() {
		hangs = op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst")
	}
	if waits := h.now.Load(); waits != nil && hangs {
		<-*waits
	}
	if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".data") && h.unread.Add(-1) >= 0 {
		return errors.New("too many open files")
	}
	return nil
}

func (h *stallInjector) String() string { return "hang" }

func (h *stallInjector) begin() {
	waits := make(chan struct{})
	h.now.Store(&waits)
}

func (h *stallInjector) end() {
	if waits := h.now.Swap(nil); waits != nil {
		close(*waits)
	}
}

// withStableLeader runs f with three replicas whose leader has been stable for a while.
func withStableLeader(t *testing.T, f func(t *testing.T, all []*testReplica, first *testReplica)) {
	t.Helper()
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		if err := first.put("before"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		f(t, all, first)
		for _, b := range all {
			b.disk.end()
		}
	})
}

// write starts a proposal in the background and ignores its result.
func (b *testReplica) write(key string) {
	term, _ := b.g.Term()
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = b.g.Propose(ctx, term, []byte(key))
	}()
}

func except(all []*testReplica, b *testReplica) []*testReplica {
	return slices.DeleteFunc(slices.Clone(all), func(o *testReplica) bool { return o == b })
}

// A leader whose disk stalls gives up its lease and triggers an election, without waiting for a heartbeat
// timeout (PROTOCOL 30).
func TestLeaderWithHungDiskOffersLeadership(t *testing.T) {
	withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
		first.disk.begin()
		start := time.Now()
		first.write("lost")
		next := leader(t, except(all, first))
		if elapsed := time.Since(start); elapsed > SlowDiskAge+200*time.Millisecond {
			t.Errorf("failover took %v, want at most SlowDisk + 200ms", elapsed)
		}
		if _, ok := first.g.Term(); ok {
			t.Error("Term() is still valid on the old leader")
		}
		if err := next.put("after"); err != nil {
			t.Error(err)
		}
		first.disk.end()
		wait(t, "it follows when its disk is well", func() bool { return first.has("after") && first.g.Leader() == next.o.Self })
	})
}

// A slow apply does not count as a slow disk, unless it is waiting for a read or exceeds stuckApplyAge.
func TestSlowApplyCountsAsSlowDiskOnlyIfReadingOrStuck(t *testing.T) {
	for _, c := range []struct {
		entry string
		after time.Duration
		slow  bool
	}{
		{"slow", 2 * time.Second, false},
		{"read", 2 * time.Second, true},
		{"stuck", stuckApplyAge + time.Second, true},
	} {
		t.Run(c.entry, func(t *testing.T) {
			withStableLeader(t, func(t *testing.T, _ []*testReplica, first *testReplica) {
				if err := first.store.FlushState(); err != nil {
					t.Fatal(err)
				}
				first.disk.reads.Store(true)
				if c.entry == "read" {
					first.disk.begin()
				}
				first.write(c.entry)
				time.Sleep(c.after)
				if age := first.g.OldestPendingIO(); age > SlowDiskAge != c.slow || first.g.fsm.ApplyAge() == 0 {
					t.Errorf("DiskAge() = %v and Age() = %v, want slow = %t and a nonzero Age", age, first.g.fsm.ApplyAge(), c.slow)
				}
			})
		})
	}
}

// If all disks stall, no other replica could be elected, so the leader keeps its lease.
func TestLeaderKeepsLeaseWhenAllDisksHang(t *testing.T) {
	withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
		term, _ := first.g.Term()
		for _, b := range all {
			b.disk.begin()
		}
		first.write("late")
		for _, b := range except(all, first) {
			go func() { _ = b.o.HighWaterMark.Lower(b.o.HighWaterMark.Value()) }()
			go func() { _ = b.o.Entries.SetUint64([]byte("test"), 1) }()
		}
		time.Sleep(SlowDiskAge + 300*time.Millisecond)
		r, err := first.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		if r.lease.Ended(term) {
			t.Error("the leader gave up its lease, want it kept")
		}
	})
}

// An offer for another term, or from a node that is not the leader, is rejected and changes nothing.
func TestFalseOfferIsRefused(t *testing.T) {
	withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
		term, _ := first.g.Term()
		others := except(all, first)
		r, err := others[0].g.replica()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			from raft.ServerID
			term uint64
		}{{first.o.Self, term - 1}, {first.o.Self, term + 1}, {others[1].o.Self, term}} {
			if h := r.successorResponse(c.from, c.term); h.Eligible {
				t.Errorf("asSuccessor(%s, %d) is Able, want not", c.from, c.term)
			}
		}
		if err := r.transport.Campaign(context.Background(), term-1); err == nil {
			t.Error("Campaign() for a past term succeeded, want an error")
		}
		time.Sleep(3 * time.Second)
		if now, ok := first.g.Term(); !ok || now != term {
			t.Errorf("Term() = %d, %t, want the original term and true", now, ok)
		}
	})
}

// If a leader resigns and no replica takes over, a new election follows.
func TestResignationWithoutSuccessorCausesElection(t *testing.T) {
	withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
		term, _ := first.g.Term()
		r, err := first.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		r.transport.StepDown(term)
		if err := first.put("refused"); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Propose() after StepDown() = %v, want ErrNotLeader", err)
		}
		wait(t, "somebody leads in another term", func() bool {
			return slices.ContainsFunc(all, func(b *testReplica) bool { now, ok := b.g.Term(); return ok && now > term })
		})
	})
}

// Leadership goes to a draining replica only if no other can take it.
func TestDrainingReplicaIsLastChoiceAsSuccessor(t *testing.T) {
	for _, draining := range []int{1, 2} {
		withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
			others := except(all, first)
			for _, b := range others[:draining] {
				b.passive = true
			}
			first.disk.begin()
			first.write("lost")
			start := time.Now()
			next := leader(t, others)
			if elapsed := time.Since(start); elapsed > SlowDiskAge+200*time.Millisecond {
				t.Errorf("with %d draining, failover took %v, want at most SlowDisk + 200ms", draining, elapsed)
			}
			if next.passive && draining == 1 {
				t.Error("the draining replica became the leader, want the other one")
			}
		})
	}
}

// An entry that the followers have synced is neither acknowledged nor applied anywhere until the leader has
// synced it too.
func TestNothingIsCommittedBeforeItsLeadersSync(t *testing.T) {
	withStableLeader(t, func(t *testing.T, all []*testReplica, first *testReplica) {
		tail, _ := first.o.Entries.Tail()
		applied := map[*testReplica]uint64{}
		for _, b := range all {
			applied[b], _ = b.o.State.Applied()
		}
		first.disk.begin()
		put := make(chan error, 1)
		go func() { put <- first.put("slowly") }()
		time.Sleep(500 * time.Millisecond) // a leader with a slow disk stops sending only after a second
		for _, b := range all {
			last, _ := b.o.Entries.Tail()
			now, _ := b.o.State.Applied()
			if last != tail+1 || now != applied[b] {
				t.Errorf("%s has the log up to %d and applied %d, want one entry after %d and applied %d", b.name, last, now, tail, applied[b])
			}
		}
		select {
		case err := <-put:
			t.Fatalf("Propose() returned %v before the leader's sync", err)
		default:
		}
		first.disk.end()
		if err := <-put; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		for _, b := range all {
			if now, _ := b.o.State.Applied(); now != tail+1 {
				t.Errorf("%s applied %d, want %d", b.name, now, tail+1)
			}
		}
	})
}

// If all nodes lose power right after an acknowledgement, a majority still has the entry.
func TestSyncedBeforeAcknowledged(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		for i := range 20 {
			if err := first.put(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			synced := 0
			last, _ := first.o.Entries.Tail()
			for _, b := range all {
				s, err := store.Open(store.Options{
					Dir: "d", FS: b.fs.CrashClone(vfs.CrashCloneCfg{}), MemoryBytes: 8 << 20,
					Log: slog.New(slog.DiscardHandler), OnFatal: func(err error) { t.Error(err) },
				})
				if err != nil {
					t.Fatal(err)
				}
				l, err := s.Log(1)
				if err != nil {
					t.Fatal(err)
				}
				if got, _ := l.Tail(); got >= last {
					synced++
				}
				if err := s.Close(); err != nil {
					t.Error(err)
				}
			}
			if synced < 2 {
				t.Fatalf("entry %d is acknowledged but synced on %d disks, want at least 2", last, synced)
			}
		}
	})
}
