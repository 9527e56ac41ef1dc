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
	"quorumta/internal/test/sim"
)

// hang keeps what is written to a disk waiting until it is closed.
type hang struct {
	now atomic.Pointer[chan struct{}]
	// unread is how often the data of a snapshot cannot be opened.
	unread atomic.Int32
	// reads has reads of tables wait instead.
	reads atomic.Bool
}

var _ errorfs.Injector = (*hang)(nil)

func (h *hang) MaybeError(op errorfs.Op) error {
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

func (h *hang) String() string { return "hang" }

func (h *hang) begin() {
	waits := make(chan struct{})
	h.now.Store(&waits)
}

func (h *hang) end() {
	if waits := h.now.Swap(nil); waits != nil {
		close(*waits)
	}
}

// hung runs f with replicas whose leader has led for a while.
func hung(t *testing.T, f func(t *testing.T, all []*bench, first *bench)) {
	t.Helper()
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*bench) {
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

// write begins a proposal that the disk will not take.
func (b *bench) write(key string) {
	term, _ := b.g.Term()
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = b.g.Propose(ctx, term, []byte(key))
	}()
}

func except(all []*bench, b *bench) []*bench {
	return slices.DeleteFunc(slices.Clone(all), func(o *bench) bool { return o == b })
}

// A leader whose disk hangs lets go of its lease and has another elected at
// once, instead of being missed (PROTOCOL 30).
func TestHungDiskOffersTheOffice(t *testing.T) {
	hung(t, func(t *testing.T, all []*bench, first *bench) {
		first.disk.begin()
		start := time.Now()
		first.write("lost")
		next := leader(t, except(all, first))
		if took := time.Since(start); took > SlowDisk+200*time.Millisecond {
			t.Errorf("it is followed after %v", took)
		}
		if _, ok := first.g.Term(); ok {
			t.Error("it acts on")
		}
		if err := next.put("after"); err != nil {
			t.Error(err)
		}
		first.disk.end()
		wait(t, "it follows when its disk is well", func() bool { return first.has("after") && first.g.Leader() == next.o.Self })
	})
}

// A fold that lacks processor time says nothing about the disk. One that waits for a read
// does, and one that does not end is given up like a disk that hangs.
func TestWhichFoldsAreTheDisksFault(t *testing.T) {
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
			hung(t, func(t *testing.T, _ []*bench, first *bench) {
				if err := first.store.FlushState(); err != nil {
					t.Fatal(err)
				}
				first.disk.reads.Store(true)
				if c.entry == "read" {
					first.disk.begin()
				}
				first.write(c.entry)
				time.Sleep(c.after)
				if age := first.g.DiskAge(); age > SlowDisk != c.slow || first.g.fsm.Age() == 0 {
					t.Errorf("the disk's age is %v, that of the fold %v", age, first.g.fsm.Age())
				}
			})
		})
	}
}

// Where the disks of others hang as well nobody could be elected: the leader
// keeps its lease, and goes on when the storage is back.
func TestHungDisksOfAllKeepTheOffice(t *testing.T) {
	hung(t, func(t *testing.T, all []*bench, first *bench) {
		term, _ := first.g.Term()
		for _, b := range all {
			b.disk.begin()
		}
		first.write("late")
		for _, b := range except(all, first) {
			go func() { _ = b.o.Mark.Lower(b.o.Mark.Value()) }()
			go func() { _ = b.o.Entries.SetUint64([]byte("test"), 1) }()
		}
		time.Sleep(SlowDisk + 300*time.Millisecond)
		r, err := first.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		if r.lease.Over(term) {
			t.Error("it has let go of its lease")
		}
	})
}

// A word of another term, from who does not lead or to who does not follow is
// refused, and changes nothing.
func TestFalseOfferIsRefused(t *testing.T) {
	hung(t, func(t *testing.T, all []*bench, first *bench) {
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
			if h := r.asSuccessor(c.from, c.term); h.Able {
				t.Errorf("it succeeds %s in term %d", c.from, c.term)
			}
		}
		if err := r.trans.Campaign(context.Background(), term-1); err == nil {
			t.Error("it stands for election after a term that is over")
		}
		time.Sleep(3 * time.Second)
		if now, ok := first.g.Term(); !ok || now != term {
			t.Errorf("the office of term %d is held: %t", now, ok)
		}
	})
}

// A leader that has resigned and whose office nobody took gives it up when its
// disk is well again.
func TestOfficeThatNobodyTookIsGivenUp(t *testing.T) {
	hung(t, func(t *testing.T, all []*bench, first *bench) {
		term, _ := first.g.Term()
		r, err := first.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		r.trans.Resign(term)
		if err := first.put("refused"); !errors.Is(err, ErrNotLeader) {
			t.Errorf("it takes mail: %v", err)
		}
		wait(t, "somebody leads in another term", func() bool {
			return slices.ContainsFunc(all, func(b *bench) bool { now, ok := b.g.Term(); return ok && now > term })
		})
	})
}

// The office goes to the longest log, and to one that drains only when nobody
// else takes it.
func TestWhoSucceeds(t *testing.T) {
	for _, draining := range []int{1, 2} {
		hung(t, func(t *testing.T, all []*bench, first *bench) {
			others := except(all, first)
			for _, b := range others[:draining] {
				b.passive = true
			}
			first.disk.begin()
			first.write("lost")
			start := time.Now()
			next := leader(t, others)
			if took := time.Since(start); took > SlowDisk+200*time.Millisecond {
				t.Errorf("%d drain: it is followed after %v", draining, took)
			}
			if next.passive && draining == 1 {
				t.Error("one that drains took the office from one that does not")
			}
		})
	}
}

// TestNothingIsCommittedBeforeItsLeadersSync: what a follower has on its disk, and
// the leader has not, is neither acknowledged nor folded anywhere; when the leader
// has it too, it is.
func TestNothingIsCommittedBeforeItsLeadersSync(t *testing.T) {
	hung(t, func(t *testing.T, all []*bench, first *bench) {
		tail, _ := first.o.Entries.Tail()
		applied := map[*bench]uint64{}
		for _, b := range all {
			applied[b], _ = b.o.State.Applied()
		}
		first.disk.begin()
		put := make(chan error, 1)
		go func() { put <- first.put("slowly") }()
		time.Sleep(500 * time.Millisecond) // a leader with a slow disk keeps silent from a second on
		for _, b := range all {
			last, _ := b.o.Entries.Tail()
			now, _ := b.o.State.Applied()
			if last != tail+1 || now != applied[b] {
				t.Errorf("%s has the log up to %d, and has folded %d; before: %d, %d", b.name, last, now, tail, applied[b])
			}
		}
		select {
		case err := <-put:
			t.Fatalf("it is acknowledged: %v", err)
		default:
		}
		first.disk.end()
		if err := <-put; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		for _, b := range all {
			if now, _ := b.o.State.Applied(); now != tail+1 {
				t.Errorf("%s has folded %d of %d", b.name, now, tail+1)
			}
		}
	})
}

// TestSyncedBeforeAcknowledged: should the power fail everywhere right after an
// acknowledgement, a majority has what was acknowledged.
func TestSyncedBeforeAcknowledged(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*bench) {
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
				s, err := store.Open(store.Options{Dir: "d", FS: b.fs.CrashClone(vfs.CrashCloneCfg{}), MemoryBytes: 8 << 20, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) }})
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
				t.Fatalf("entry %d is acknowledged, and %d disks have it", last, synced)
			}
		}
	})
}
