package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/testenv"
)

// A dead leader is replaced within about a second, without waiting for Raft's timeout of one to two seconds
// (PROTOCOL 26).
func TestDeadLeaderIsReplacedQuickly(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	var gaps []time.Duration
	for range 10 {
		inWorld(t, 3, 1, func(w *world) {
			w.put(1, "a=1")
			w.within(20*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
			time.Sleep(3 * time.Second)
			w.put(1, "b=1")
			bury := w.die("n1")
			defer bury()
			start := time.Now()
			w.leader(1)
			gaps = append(gaps, time.Since(start))
			w.put(1, "c=1")
			for _, name := range []string{"n2", "n3"} {
				w.within(5*time.Second, "the survivors have everything", func() bool {
					_, a := w.get(name, 1, "a")
					_, c := w.get(name, 1, "c")
					return a && c
				})
			}
		})
	}
	slices.Sort(gaps)
	t.Log("gaps", gaps)
	if median, worst := gaps[len(gaps)/2], gaps[len(gaps)-1]; median > 1100*time.Millisecond || worst > 3*time.Second {
		t.Errorf("failover took %v at the median and %v at worst, want at most 1.1s and 3s", median, worst)
	}
}

// A follower that was down for long receives entries as soon as it returns, without a ten-second backoff,
// because the quorum may depend on it.
func TestReturningFollowerIsReplicatedWithoutBackoff(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		time.Sleep(3 * time.Second)
		w.put(1, "a=1")
		w.kill("n2")
		time.Sleep(25 * time.Second)
		w.start("n2")
		time.Sleep(2 * time.Second)
		bury := w.die("n3")
		defer bury()
		start := time.Now()
		w.put(1, "b=1")
		if elapsed := time.Since(start); elapsed > time.Second {
			w.t.Errorf("the commit took %v, want at most 1s", elapsed)
		}
	})
}

// A partitioned leader's lease ends before another may deliver. It then rejects proposals, and those in
// flight have an unknown outcome.
func TestPartitionedLeaderLosesLeaseBeforeFailover(t *testing.T) {
	// A split vote needs a second election. That is rare, and hardly ever happens twice.
	if elapsed := partitionLeader(t); elapsed > 4*time.Second {
		if elapsed = partitionLeader(t); elapsed > 4*time.Second {
			t.Errorf("failover took %v on the second try too, want at most 4s", elapsed)
		}
	}
}

// partitionLeader isolates a leader, and returns how long the others took to elect a new one.
func partitionLeader(t *testing.T) (elapsed time.Duration) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		w.within(20*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		term, _ := w.node("n1").Term(1)
		for _, other := range []string{"n2", "n3"} {
			w.net.Partition("n1", other)
		}
		outcome := make(chan error, 1)
		go func() { outcome <- w.try("n1", 1, "b=1") }()
		start := time.Now()
		var ended, followed time.Duration
		for followed == 0 && time.Since(start) < 20*time.Second {
			_, old := w.node("n1").Term(1)
			_, second := w.node("n2").Term(1)
			_, third := w.node("n3").Term(1)
			if !old && ended == 0 {
				ended = time.Since(start)
			}
			if second || third {
				followed = time.Since(start)
				if old {
					w.t.Fatalf("two active leaders at once, %v after the partition", followed)
				}
			}
			time.Sleep(time.Millisecond)
		}
		w.t.Logf("lease over after %v, followed after %v", ended, followed)
		if ended == 0 || ended > 850*time.Millisecond {
			w.t.Errorf("the lease lasted %v after the partition, want at most 850ms", ended)
		}
		if followed == 0 {
			w.t.Error("no new leader was elected within 20s")
		}
		elapsed = followed
		if err := <-outcome; !errors.Is(err, group.ErrUnknownOutcome) {
			w.t.Errorf("Propose() in flight = %v, want ErrUnknownOutcome", err)
		}
		if _, err := w.node("n1").Propose(w.t.Context(), 1, term, []byte("c=1")); !errors.Is(err, group.ErrNotLeader) {
			w.t.Errorf("Propose() in the old term = %v, want ErrNotLeader", err)
		}
		w.within(2*time.Second, "the minority has noticed that nobody answers, and accepts nothing", func() bool {
			return errors.Is(w.node("n1").CheckAccepting(1), group.ErrNotLeader)
		})
		w.net.Heal()
		w.put(1, "d=1")
		time.Sleep(5 * time.Second)
		w.equal(1, w.names...)
	})
	return elapsed
}

// Acknowledged entries survive a power loss on all nodes.
func TestPowerLossKeepsWhatWasAcknowledged(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		for round := range 3 {
			for i := range 20 {
				w.put(uint16(i%3+1), fmt.Sprintf("%d-%d=1", round, i))
			}
			for _, name := range w.names {
				w.kill(name)
			}
			for _, name := range w.names {
				w.start(name)
			}
			for i := range 20 {
				shard := uint16(i%3 + 1)
				key := fmt.Sprintf("%d-%d", round, i)
				w.within(10*time.Second, key+" is on all", func() bool {
					return !slices.ContainsFunc(w.names, func(n string) bool { _, ok := w.get(n, shard, key); return !ok })
				})
			}
		}
		for shard := range 3 {
			w.equal(uint16(shard+1), w.names...)
		}
	})
}

// A member that was down for longer than the log is retained receives a snapshot.
func TestLaggingFollowerGetsSnapshot(t *testing.T) {
	tune := func(_ string, o *cluster.Options) {
		o.SnapshotBytes, o.TrailingBytes = 64<<10, 16<<10
	}
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		w.put(1, "first=1")
		time.Sleep(5 * time.Second)
		w.kill("n3")
		fill := strings.Repeat("x", 4<<10)
		for i := range 100 {
			w.put(1, fmt.Sprintf("k%d=%s", i, fill))
			time.Sleep(20 * time.Millisecond)
		}
		w.start("n3")
		w.within(20*time.Second, "n3 has everything", func() bool {
			v, ok := w.get("n3", 1, "k99")
			_, first := w.get("n3", 1, "first")
			return ok && v == fill && first
		})
		reg := w.nodes["n3"].regs[1]
		reg.mu.Lock()
		replayed := reg.applied
		reg.mu.Unlock()
		if replayed >= 100 {
			w.t.Errorf("n3 applied %d entries, want fewer than 100 because of a snapshot", replayed)
		}
		w.equal(1, w.names...)
		// A received snapshot survives a power loss too.
		w.kill("n3")
		w.put(1, "last=1")
		w.start("n3")
		w.within(20*time.Second, "n3 has everything again", func() bool {
			_, ok := w.get("n3", 1, "last")
			_, first := w.get("n3", 1, "first")
			return ok && first
		})
		w.equal(1, w.names...)
	})
}

// All data survives a clean restart of every node.
func TestCleanRestartKeepsData(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		w.put(2, "a=1")
		for _, name := range w.names {
			w.stop(name)
		}
		for _, name := range w.names {
			w.start(name)
		}
		w.put(2, "b=1")
		for _, name := range w.names {
			w.within(5*time.Second, "all is there", func() bool {
				_, a := w.get(name, 2, "a")
				_, b := w.get(name, 2, "b")
				return a && b
			})
		}
		w.equal(2, w.names...)
	})
}

func TestDrainTransfersAllLeadership(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		w.within(30*time.Second, "leads are even", func() bool {
			return w.leader(1) == "n1" && w.leader(2) == "n2" && w.leader(3) == "n3"
		})
		start := time.Now()
		if err := w.node("n1").Drain(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
		w.t.Log("drained after", time.Since(start))
		if elapsed := time.Since(start); elapsed > 2*time.Second { // peers' reports may be half a second old
			w.t.Errorf("Drain() took %v, want at most 2s", elapsed)
		}
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			for shard := range uint16(3) {
				if _, ok := w.node("n1").Term(shard + 1); ok {
					w.t.Fatal("Term() is valid on the drained node, want no leadership")
				}
			}
		}
		for shard := range uint16(3) {
			w.put(shard+1, "a=1")
		}
		// Nor does it become the leader when another node dies.
		w.kill("n2")
		w.within(30*time.Second, "n3 leads all", func() bool {
			return w.leader(1) == "n3" && w.leader(2) == "n3" && w.leader(3) == "n3"
		})
	})
}

// When all nodes drain at once, none waits for the others.
func TestDrainingAllNodesDoesNotBlock(t *testing.T) {
	inWorld(t, 3, 3, func(w *world) {
		w.within(30*time.Second, "leads are even", func() bool {
			return w.leader(1) == "n1" && w.leader(2) == "n2" && w.leader(3) == "n3"
		})
		start := time.Now()
		ended := make(chan struct{})
		for _, name := range w.names {
			go func() {
				_ = w.node(name).Drain(context.Background())
				ended <- struct{}{}
			}()
		}
		for range w.names {
			<-ended
		}
		if elapsed := time.Since(start); elapsed > 5*time.Second {
			w.t.Errorf("Drain() on all nodes took %v, want at most 5s", elapsed)
		}
	})
}

func TestTransferOnRequest(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		time.Sleep(3 * time.Second)
		if err := w.node("n2").Transfer(w.t.Context(), 1, "n3"); err != nil {
			w.t.Fatal(err)
		}
		w.within(time.Second, "n3 leads", func() bool { _, ok := w.node("n3").Term(1); return ok })
		if err := w.node("n2").Transfer(w.t.Context(), 1, "nobody"); err == nil {
			w.t.Error("Transfer() to a non-member succeeded, want an error")
		}
	})
}

// After a requested transfer, the new leader does not immediately return leadership to the preferred node
// (PROTOCOL 29).
func TestLeadershipStaysAfterRequestedTransfer(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		time.Sleep(3 * time.Second)
		if err := w.node("n2").Transfer(w.t.Context(), 1, "n3"); err != nil {
			w.t.Fatal(err)
		}
		w.within(time.Second, "n3 leads", func() bool { _, ok := w.node("n3").Term(1); return ok })
		for range 50 {
			time.Sleep(time.Second)
			if leader := w.leader(1); leader != "n3" {
				w.t.Fatalf("leader during the cooldown = %s, want n3", leader)
			}
		}
		w.within(30*time.Second, "n1 leads again", func() bool { return w.leader(1) == "n1" })
	})
}

// A node with a wiped disk must not vote, because it has lost its promises.
func TestWipedDiskIsRefused(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		w.kill("n3")
		m := w.nodes["n3"]
		m.fs = newMemDisk()
		o := w.options(m)
		o.ClusterID, o.Incarnations = "", nil // the first start consumed init's file
		_, err := cluster.Open(o)
		if err == nil || !strings.Contains(err.Error(), "cluster rejoin") {
			w.t.Errorf("Open() of an empty directory = %v, want advice to run cluster rejoin", err)
		}
	})
}

func TestForeignDirectoryIsRefused(t *testing.T) {
	inWorld(t, 1, 1, func(w *world) {
		w.put(1, "a=1")
		w.stop("n1")
		m := w.nodes["n1"]
		for reason, change := range map[string]func(*cluster.Options){
			"another cluster":     func(o *cluster.Options) { o.ClusterID = "c2" },
			"another incarnation": func(o *cluster.Options) { o.Incarnations["n1"] = "other" },
			"another node":        func(o *cluster.Options) { o.Name, o.Members["n9"] = "n9", "n9:7900" },
			"no member":           func(o *cluster.Options) { o.Name = "n9" },
		} {
			o := w.options(m)
			change(&o)
			if _, err := cluster.Open(o); err == nil {
				w.t.Errorf("%s: Open() succeeded, want an error", reason)
			}
		}
		if err := m.fs.Remove("data/id"); err != nil {
			w.t.Fatal(err)
		}
		if _, err := cluster.Open(w.options(m)); err == nil || !strings.Contains(err.Error(), "run quorumta cluster rejoin") {
			w.t.Errorf("Open() without the id file = %v, want advice to rejoin", err)
		}
	})
}

// A panic in Apply stops the shard, not the node (PROTOCOL 22).
func TestPanicInApplyStopsOnlyTheShard(t *testing.T) {
	inWorld(t, 3, 2, func(w *world) {
		w.put(1, "a=1")
		w.put(2, "a=1")
		w.within(5*time.Second, "all have it", func() bool { // otherwise the panic could discard it with its batch
			return !slices.ContainsFunc(w.names, func(n string) bool { _, ok := w.get(n, 1, "a"); return !ok })
		})
		leader := w.leader(1)
		if err := w.try(leader, 1, "panic"); !errors.Is(err, group.ErrUnknownOutcome) {
			w.t.Errorf("Propose() of a panicking entry = %v, want ErrUnknownOutcome", err)
		}
		w.within(5*time.Second, "the replica has stopped", func() bool {
			return strings.Contains(w.node(leader).Status()[0].Stopped, "internal error")
		})
		time.Sleep(5 * time.Second) // the next leader stops too
		for _, name := range w.names {
			if _, ok := w.node(name).Term(1); ok {
				w.t.Errorf("%s leads the stopped shard, want no leader", name)
			}
			if v, _ := w.get(name, 1, "a"); v != "1" {
				w.t.Errorf("%s: value applied before the panic = %q, want 1", name, v)
			}
		}
		if err := w.try(leader, 1, "b=1"); !errors.Is(err, group.ErrNotLeader) {
			w.t.Errorf("Propose() to a stopped shard = %v, want ErrNotLeader", err)
		}
		w.put(2, "b=1")
	})
}

// inLowSpaceWorld runs f with three nodes whose disks have 4 MiB more than the minimum free space.
func inLowSpaceWorld(t *testing.T, f func(w *world, free func(name string, bytes uint64))) {
	tune := func(_ string, o *cluster.Options) { o.MinFreeBytes = 1 << 20 }
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		free := func(name string, bytes uint64) {
			w.nodes[name].fs.usage.Store(&vfs.DiskUsage{AvailBytes: bytes})
		}
		for name := range w.nodes {
			free(name, 5<<20)
		}
		w.put(1, "a=1")
		w.within(10*time.Second, "all accept", func() bool { return w.allAccepting(nil) })
		time.Sleep(3 * time.Second) // virtual time, until all have exchanged reports
		f(w, free)
	})
}

func TestEachNodeIsJudgedByItsOwnMinimumFreeSpace(t *testing.T) {
	tune := func(name string, o *cluster.Options) {
		o.MinFreeBytes = 1 << 20
		if name == "n1" {
			o.MinFreeBytes = 8 << 20
		}
	}
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		for _, name := range []string{"n2", "n3"} {
			w.nodes[name].fs.usage.Store(&vfs.DiskUsage{AvailBytes: 5 << 20})
		}
		w.put(1, "a=1")
		time.Sleep(3 * time.Second) // virtual time, until all have exchanged reports
		w.within(10*time.Second, "all accept", func() bool { return w.allAccepting(nil) })
	})
}

// allAccepting reports whether CheckAccepting(1) matches want on every node.
func (w *world) allAccepting(want error) bool {
	for _, name := range w.names {
		if m := w.nodes[name]; m != nil && m.node != nil && !errors.Is(m.node.CheckAccepting(1), want) {
			return false
		}
	}
	return true
}

// One full disk out of three only moves leadership away. Two stop new mail.
func TestShardAcceptsMailWhileMajorityHasSpace(t *testing.T) {
	inLowSpaceWorld(t, func(w *world, free func(string, uint64)) {
		first := w.leader(1)
		free(first, 700<<10)
		w.within(5*time.Second, "the lead goes where there is room", func() bool {
			now := w.leader(1)
			return now != "" && now != first
		})
		for range 50 {
			if !w.allAccepting(nil) {
				w.t.Fatal("Accepting(1) failed with one full disk, want nil")
			}
			time.Sleep(100 * time.Millisecond)
		}
		w.within(2*time.Second, "all know whose disk it is", func() bool {
			for _, name := range w.names {
				for _, n := range w.node(name).Nodes() {
					if n.LowOnDisk != (n.Name == first) {
						return false
					}
				}
			}
			return true
		})
		second := w.leader(1)
		free(second, 700<<10)
		w.within(2*time.Second, "two full disks stop it", func() bool { return w.allAccepting(cluster.ErrDiskFull) })
		w.put(1, "outcome=1") // other proposals still succeed, so queued mail can complete
		free(first, 5<<20)
		w.within(5*time.Second, "there is room again", func() bool { return w.allAccepting(nil) })
	})
}

// A replica on a nearly full disk accepts no entries while the others have a quorum, and catches up when it
// has space again.
func TestReplicaOnFullDiskPausesAndCatchesUp(t *testing.T) {
	inLowSpaceWorld(t, func(w *world, free func(string, uint64)) {
		full := w.names[slices.IndexFunc(w.names, func(n string) bool { return n != w.leader(1) })]
		free(full, 100<<10)
		time.Sleep(2 * time.Second) // virtual time, until the others know
		w.put(1, "b=1")
		time.Sleep(2 * time.Second)
		if _, has := w.get(full, 1, "b"); has {
			w.t.Error("the replica on the full disk stored the entry, want it to be paused")
		}
		if err := w.fatal(full); err != nil {
			w.t.Error(err)
		}
		free(full, 5<<20)
		w.within(30*time.Second, "it catches up", func() bool { _, has := w.get(full, 1, "b"); return has })
		w.equal(1, w.names...)
	})
}

func TestOversizedEntryIsRejected(t *testing.T) {
	inWorld(t, 1, 1, func(w *world) {
		w.put(1, "a="+strings.Repeat("x", group.MaxEntry-2))
		if err := w.try("n1", 1, strings.Repeat("x", group.MaxEntry+1)); !errors.Is(err, group.ErrTooLarge) {
			w.t.Errorf("Propose() of MaxEntry+1 bytes = %v, want ErrTooLarge", err)
		}
		if _, err := w.node("n1").Propose(w.t.Context(), 2, 1, nil); !errors.Is(err, cluster.ErrNoSuchShard) {
			w.t.Errorf("Propose() to an unknown shard = %v, want ErrNoSuchShard", err)
		}
	})
}

// Large entries in flight are limited. A proposal that times out while waiting has proposed nothing.
func TestLargeEntriesAreThrottled(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		leader := w.leader(1)
		for _, other := range w.names {
			if other != leader {
				w.net.Partition(leader, other)
			}
		}
		term, _ := w.node(leader).Term(1)
		errs := make(chan error)
		for range 6 {
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
				defer cancel()
				_, err := w.node(leader).Propose(ctx, 1, term, []byte("a="+strings.Repeat("x", 1<<20-2)))
				errs <- err
			}()
		}
		refused := 0
		for range 6 {
			switch err := <-errs; {
			case errors.Is(err, group.ErrNotLeader):
				refused++
			case !errors.Is(err, group.ErrUnknownOutcome):
				w.t.Errorf("Propose() = %v, want ErrNotLeader or ErrUnknownOutcome", err)
			}
		}
		if refused != 2 {
			w.t.Errorf("%d of 6 proposals of 1 MiB were rejected, want 2", refused)
		}
		w.net.Heal()
		w.put(1, "b=1")
	})
}
