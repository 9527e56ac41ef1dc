package group

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// withWitness runs f with a shard of two full replicas and a witness.
func withWitness(t *testing.T, f func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica)) {
	t.Helper()
	withWitnessAmong(t, 3, f)
}

// withWitnessAmong runs f with a shard of count replicas, of which the last is a witness.
func withWitnessAmong(t *testing.T, count int, f func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica)) {
	t.Helper()
	inBubble(t, count, func(t *testing.T, net *sim.Network, all []*testReplica) {
		g := &testPeers{all: all}
		for i, b := range all {
			b.o.Peers = g
			if b.o.PeerApplied = g.applied; i == count-1 {
				b.o.Machine, b.o.TrailingBytes = nil, 8<<20
			}
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
			b.run()
		}
		f(t, net, g, all[:count-1], all[count-1])
	})
}

// applied implements Options.PeerApplied by reading the other replica's state.
func (g *testPeers) applied(id raft.ServerID) (uint64, bool) {
	i := slices.IndexFunc(g.all, func(b *testReplica) bool { return b.o.Self == id })
	index, _ := g.all[i].o.State.Applied()
	return index, true
}

// Only the leader and the witness have an acknowledged entry when the leader dies. The witness is elected,
// brings the other replica up to date and transfers leadership (PROTOCOL 48).
func TestAWitnessKeepsWhatTheDeadLeaderAcknowledged(t *testing.T) {
	for _, killed := range []bool{true, false} { // false means partitioned
		withWitness(t, func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica) {
			first := leader(t, full)
			other := except(full, first)[0]
			if err := first.put("a"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			net.Partition(other.name, first.name)
			net.Partition(other.name, w.name)
			for i := range 20 {
				if err := first.put(fmt.Sprint("k", i)); err != nil {
					t.Fatal(err)
				}
			}
			if killed {
				g.kill(net, first, 0)
			}
			net.Heal()
			if !killed {
				net.Partition(first.name, other.name)
				net.Partition(first.name, w.name)
			}
			start := time.Now()
			if now := leader(t, []*testReplica{other, w}); now != other {
				t.Fatal("the witness became the active leader")
			}
			elapsed := time.Since(start)
			if t.Logf("killed: %v: after %v", killed, elapsed); elapsed > 5*time.Second {
				t.Errorf("failover took %v, want at most 5s", elapsed)
			}
			for i := range 20 {
				if !other.has(fmt.Sprint("k", i)) {
					t.Errorf("k%d was acknowledged and is lost", i)
				}
			}
			if err := other.put("after"); err != nil {
				t.Error(err)
			}
			if n := len(keys(w)); n > 0 {
				t.Errorf("the witness's state has %d keys, want 0", n)
			}
		})
	}
}

// A transfer to a dead replica never completes (hashicorp/raft#696). Raft then leaks a goroutine, which
// synctest forbids, so only the watchdog is tested.
func TestWatchdogDetectsStuckTransfer(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		busy := fmt.Errorf("transfer: %w", raft.ErrLeadershipTransferInProgress)
		j := transferWatchdog{time.Now()}
		for i, step := range []struct {
			err   error
			stuck bool
		}{{nil, false}, {busy, false}, {busy, false}, {errors.New("no"), false}, {busy, false}, {busy, false}, {busy, true}} {
			time.Sleep(4 * time.Second)
			if got := j.updateStuck(step.err, 10*time.Second); got != step.stuck {
				t.Errorf("step %d: updateStuck() = %t, want %t", i, got, step.stuck)
			}
		}
	})
}

func keys(b *testReplica) (all []string) {
	v := b.g.View()
	defer v.Close()
	v.Scan(nil, nil, func(key, _ []byte) bool {
		all = append(all, string(key))
		return true
	})
	return all
}

// If a full replica is up to date, it replaces a dead leader, and the witness never leads.
func TestWitnessLetsUpToDateReplicaLead(t *testing.T) {
	withWitness(t, func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica) {
		first := leader(t, full)
		if err := first.put("a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		r, err := w.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		led := false
		done, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for {
				select {
				case <-done:
					return
				case <-time.After(time.Millisecond):
					led = led || r.raft.State() == raft.Leader
				}
			}
		}()
		g.kill(net, first, 0)
		start := time.Now()
		leader(t, except(full, first))
		if elapsed := time.Since(start); elapsed > 1200*time.Millisecond {
			t.Errorf("failover took %v, want at most 1.2s", elapsed)
		}
		close(done)
		<-ended
		if led {
			t.Error("the witness was elected, want the full replica")
		}
	})
}

// A witness retains the entries that other replicas lack, up to its size limit, and compacts the rest.
func TestAWitnessKeepsTheEndOfTheLog(t *testing.T) {
	withWitness(t, func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica) {
		first := leader(t, full)
		other := except(full, first)[0]
		compact := func(b *testReplica) uint64 {
			r, err := b.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			r.takeSnapshot()
			begin, _ := b.o.Entries.FirstIndex()
			return begin
		}
		first.load(0, 120) // 6 MB
		begin := compact(w)
		if begin < 10 {
			t.Errorf("the witness's log starts at %d although all replicas are up to date, want at least 10", begin)
		}
		net.Partition(other.name, first.name)
		net.Partition(other.name, w.name)
		has, _ := other.o.State.Applied()
		first.load(120, 160)
		if begin := compact(w); begin > has {
			t.Errorf("the witness's log starts at %d, after the lagging replica's applied index %d", begin, has)
		}
		if stranded := w.g.Status().StrandedVoters; len(stranded) > 0 {
			t.Errorf("Lacking = %v, want none", stranded)
		}
		first.load(160, 360) // exceed the witness's limit
		if begin, stranded := compact(w), w.g.Status().StrandedVoters; begin <= has || !slices.Equal(stranded, []raft.ServerID{other.o.Self}) {
			t.Errorf("the witness's log starts at %d, the other replica applied %d and Lacking = %v, want a gap that is reported", begin, has, stranded)
		}
	})
}

// isolate cuts a replica off from all others.
func isolate(net *sim.Network, all []*testReplica, b *testReplica) {
	for _, other := range except(all, b) {
		net.Partition(b.name, other.name)
	}
}

// compact takes a snapshot of each replica, and deletes all earlier entries.
func compact(t *testing.T, replicas ...*testReplica) {
	t.Helper()
	time.Sleep(time.Second)
	for _, b := range replicas {
		b.g.mustReplica(t).takeSnapshot()
		if err := b.g.deleteBefore(math.MaxUint64); err != nil {
			t.Fatal(err)
		}
	}
}

// A witness that was away gets a snapshot, so its log starts directly after the end of the other replica's. It
// hands that log over even after it has taken a snapshot of its own (PROTOCOL 48).
func TestWitnessHandsOverTheLogAfterItsSnapshot(t *testing.T) {
	for _, c := range []struct {
		name string
		// newTerm makes the witness's first entry start a term. older removes what older versions did not store.
		newTerm, older bool
	}{{"same term", false, false}, {"new term", true, false}, {"older data, same term", false, true}, {"older data, new term", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			withWitness(t, func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica) {
				first := leader(t, full)
				other := except(full, first)[0]
				w.stopGroup()
				first.putAll("a", "b", "c")
				compact(t, full...)
				end, _ := other.o.Entries.Tail()
				w.restart()
				wait(t, "the witness has the snapshot", func() bool { label, _ := w.o.Snapshots.LastIncluded(); return label == end })
				other.stopGroup()
				if c.newTerm {
					first.g.Reopen("test")
					time.Sleep(time.Second)
				}
				leader(t, full).putAll("only", "copy")
				time.Sleep(time.Second)
				w.g.mustReplica(t).takeSnapshot()
				if begin, _ := w.o.Entries.FirstIndex(); begin != end+1 {
					t.Fatalf("the witness's log starts at %d, want %d", begin, end+1)
				}
				if stranded := w.g.Status().StrandedVoters; len(stranded) > 0 {
					t.Errorf("Lacking = %v, want none", stranded)
				}
				g.kill(net, first, 0)
				w.stopGroup()
				if c.older {
					if err := w.o.Entries.Set([]byte("TermStarts"), []byte("[]")); err != nil {
						t.Fatal(err)
					}
				}
				w.restart()
				if before, ok := w.g.entryBeforeLog(); !c.older && (!ok || before.Index != end) {
					t.Errorf("entryBeforeLog() = %v, %t, want entry %d without help from a peer", before, ok, end)
				}
				other.restart()
				if now := leader(t, full); !now.has("only") || !now.has("copy") {
					t.Error("acknowledged entries are missing")
				}
			})
		})
	}
}

// With five replicas, the quorum may include one that needs a snapshot. The witness then cannot commit, and
// must hand over to a replica that can send it.
func TestWitnessHandsOverBeforeItCanCommit(t *testing.T) {
	withWitnessAmong(t, 5, func(t *testing.T, net *sim.Network, g *testPeers, full []*testReplica, w *testReplica) {
		first := leader(t, full)
		rest := except(full, first)
		second, recent, stale := rest[0], rest[1], rest[2]
		stale.stopGroup()
		w.stopGroup()
		first.putAll("a", "b", "c")
		compact(t, first, second, recent)
		w.restart()
		wait(t, "the witness has the snapshot", func() bool { label, _ := w.o.Snapshots.LastIncluded(); return label > 3 })
		recent.stopGroup()
		first.putAll("only")
		second.stopGroup()
		g.kill(net, first, 0)
		recent.restart()
		stale.restart()
		if !leader(t, rest).has("only") {
			t.Error("an acknowledged entry is missing")
		}
	})
}
