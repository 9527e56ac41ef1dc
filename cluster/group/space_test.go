package group

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// A replica with a full disk keeps the entries that a new leader wants to replace, and replaces them when it
// has space again.
func TestEntriesAreReplacedWhenThereIsRoom(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		full := map[*testReplica]*atomic.Bool{}
		for _, b := range all {
			full[b] = new(atomic.Bool)
			b.o.RejectAppends = full[b].Load
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
			b.run()
		}
		old := leader(t, all)
		wait(t, "the shard works", func() bool { return old.put("before") == nil })
		others := slices.DeleteFunc(slices.Clone(all), func(b *testReplica) bool { return b == old })
		for _, o := range others {
			net.Partition(old.name, o.name)
		}
		var alone sync.WaitGroup
		for i := range 5 {
			alone.Go(func() { _ = old.put(fmt.Sprint("alone ", i)) }) // fails, because no other replica is reachable
		}
		alone.Wait()
		next := leader(t, others)
		for i := range 20 {
			if err := next.put(fmt.Sprint("new ", i)); err != nil {
				t.Fatal(err)
			}
		}
		full[old].Store(true)
		net.Heal()
		time.Sleep(10 * time.Second) // virtual time, in which the leader retries
		if old.has("new 0") {
			t.Error("the replica accepted entries although its disk is full")
		}
		full[old].Store(false)
		wait(t, "the replica has what the others have", func() bool { return old.has("new 19") })
	})
}

// A full disk must not stop a replica between truncating entries and storing their replacements, because Raft
// would never recover.
func TestFullDiskDoesNotInterruptReplacement(t *testing.T) {
	withSingleReplica(t, func(t *testing.T, b *testReplica) {
		b.fill(1, 59)
		j, full := b.journal(), true
		j.RejectAppends = func() bool { return full }
		if err := j.DeleteRange(50, 59); !errors.Is(err, errLowDiskSpace) {
			t.Errorf("DeleteRange() on a full disk = %v, want ErrRests", err)
		}
		if last, _ := j.LastIndex(); last != 59 {
			t.Errorf("LastIndex() = %d, want 59", last)
		}
		full = false
		if err := j.DeleteRange(50, 59); err != nil {
			t.Fatal(err)
		}
		full = true
		if err := j.StoreLog(&raft.Log{Index: 50, Term: 2}); err != nil {
			t.Errorf("StoreLog() of a replacement = %v, want nil", err)
		}
		if err := j.StoreLog(&raft.Log{Index: 51, Term: 2}); !errors.Is(err, errLowDiskSpace) {
			t.Errorf("StoreLog() of the next entry = %v, want ErrRests", err)
		}
	})
}
