package cluster_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// stalls unblocks the simulated disks when virtual time stalls.
var stalls sim.StallResolver

// memDisk is a simulated disk, whose syncs are cheaper than those of vfs.MemFS.
type memDisk struct {
	*sim.Disk
	usage atomic.Pointer[vfs.DiskUsage] // nil means that usage is unsupported
}

func newMemDisk() *memDisk { return &memDisk{Disk: stalls.NewDisk()} }

// CrashClone returns the disk as it would be after a power loss.
func (d *memDisk) CrashClone(c vfs.CrashCloneCfg) *memDisk {
	return &memDisk{Disk: d.PowerLoss(c.UnsyncedDataPercent, c.RNG)}
}

func (d *memDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if usage := d.usage.Load(); usage != nil {
		return *usage, nil
	}
	return vfs.DiskUsage{}, vfs.ErrUnsupported
}

// inHangingWorld runs f with three nodes whose disks it can slow down or stall.
func inHangingWorld(t *testing.T, f func(w *world, disks map[string]*memDisk)) {
	stalls.InSubprocess(t, func() {
		inWorld(t, 3, 1, func(w *world) {
			disks := map[string]*memDisk{}
			for name, m := range w.nodes {
				disks[name] = m.fs
			}
			w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
			time.Sleep(3 * time.Second)
			f(w, disks)
			for _, d := range disks {
				d.Resume()
			}
		})
	})
}

func (w *world) fatal(name string) error {
	m := w.nodes[name]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fatal
}

// A leader whose disk stalls steps down so that the others elect a new one, and exits if the stall lasts
// (PROTOCOL 30, hashicorp/raft#503).
func TestLeaderWithHungDiskStepsDownAndFails(t *testing.T) {
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		disks["n1"].Hang()
		start := time.Now()
		go func() { _ = w.try("n1", 1, "lost=1") }()
		w.within(6*time.Second, "another leads", func() bool {
			return slices.ContainsFunc([]string{"n2", "n3"}, func(n string) bool { _, ok := w.node(n).Term(1); return ok })
		})
		w.t.Log("followed after", time.Since(start))
		if elapsed := time.Since(start); elapsed > 1500*time.Millisecond {
			w.t.Errorf("failover took %v, want at most 1.5s", elapsed)
		}
		w.within(time.Second, "a node with a hung disk takes mail for the new leader", func() bool {
			return !w.node("n1").Healthy() && w.node("n1").Leader(1) != "n1" && w.node("n1").CheckAccepting(1) == nil
		})
		w.put(1, "a=1")
		w.within(12*time.Second, "n1 gives up", func() bool { return w.fatal("n1") != nil })
		if lasted := time.Since(start); lasted < 9*time.Second {
			w.t.Errorf("n1 failed after %v, want at least 9s", lasted)
		}
		if _, ok := w.node("n1").Term(1); ok {
			w.t.Error("Term(1) is valid on a failed node, want no leadership")
		}
	})
}

// A node that is stopping would wait forever for its stalled disk, so it must still fail.
func TestStoppingNodeWithHungDiskFails(t *testing.T) {
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		disks["n1"].Hang()
		go func() { _ = w.try("n1", 1, "lost=1") }()
		time.Sleep(3 * time.Second)
		w.nodes["n1"].stop()
		time.Sleep(time.Minute)
		if w.fatal("n1") == nil {
			w.t.Error("Options.Fatal was not called, want the stopping node to fail")
		}
	})
}

// A temporary stall costs the node its leadership, but it keeps running.
func TestNodeSurvivesTemporaryDiskStall(t *testing.T) {
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		disks["n1"].Hang()
		go func() { _ = w.try("n1", 1, "unknown=1") }()
		w.within(6*time.Second, "another leads", func() bool {
			return slices.ContainsFunc([]string{"n2", "n3"}, func(n string) bool { _, ok := w.node(n).Term(1); return ok })
		})
		disks["n1"].Resume()
		w.within(time.Second, "n1 is well", func() bool { return w.node("n1").Healthy() })
		w.put(1, "a=1")
		w.within(10*time.Second, "n1 has it", func() bool { _, ok := w.get("n1", 1, "a"); return ok })
		w.equal(1, w.names...)
		if err := w.fatal("n1"); err != nil {
			w.t.Error(err)
		}
	})
}

// A follower's stalled disk does not affect the shard, and the follower fails only after 30 seconds.
func TestFollowerWithHungDiskDoesNotBlockCommits(t *testing.T) {
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		name := "n3"
		if w.node("n1").ControlStatus().Leader == name {
			name = "n2" // the control group's leader has the shorter limit
		}
		disks[name].Hang()
		start := time.Now()
		for range 20 {
			if err := w.try("n1", 1, "a=1"); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if err := w.fatal(name); err != nil {
			w.t.Errorf("the follower failed after %v with %v, want it to last 30s", time.Since(start), err)
		}
		w.within(15*time.Second, "it gives up", func() bool { return w.fatal(name) != nil })
	})
}

// A storage failover that stalls a majority of the disks must not fail those nodes.
func TestNodesSurviveStallOfMostDisks(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		disks["n1"].Hang()
		disks["n2"].Hang()
		go func() { _ = w.try("n1", 1, "unknown=1") }()
		time.Sleep(60 * time.Second)
		for _, name := range w.names {
			if err := w.fatal(name); err != nil {
				w.t.Errorf("%s failed with %v, want it to keep running", name, err)
			}
		}
		disks["n1"].Resume()
		disks["n2"].Resume()
		w.put(1, "a=1")
		time.Sleep(5 * time.Second)
		w.equal(1, w.names...)
	})
}

// Leadership moves away from a node whose disk is much slower than the others, and returns when it has
// recovered.
func TestLeadershipMovesAwayFromSlowDisk(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	inHangingWorld(t, func(w *world, disks map[string]*memDisk) {
		for _, d := range disks {
			d.SetSyncDelay(2 * time.Millisecond)
		}
		ctx, stop := context.WithCancel(w.t.Context())
		var writing sync.WaitGroup
		writing.Go(func() {
			for ctx.Err() == nil {
				if leader := w.leader(1); leader != "" {
					_ = w.try(leader, 1, "a=1")
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
		time.Sleep(20 * time.Second)
		if leader := w.leader(1); leader != "n1" {
			t.Errorf("leader with equal disks = %s, want n1", leader)
		}
		disks["n1"].SetSyncDelay(60 * time.Millisecond)
		w.within(30*time.Second, "another leads", func() bool { return w.leader(1) != "n1" && w.leader(1) != "" })
		time.Sleep(2 * time.Minute)
		if leader := w.leader(1); leader == "n1" {
			t.Error("leadership returned to n1 while its disk is still slow")
		}
		disks["n1"].SetSyncDelay(2 * time.Millisecond)
		w.within(3*time.Minute, "n1 leads again", func() bool { return w.leader(1) == "n1" })
		stop()
		writing.Wait()
	})
}
