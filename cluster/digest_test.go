package cluster_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/health"
	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// stopped returns why the node's replica of shard 1 has stopped, or "".
func (w *world) stopped(name string) string { return w.node(name).Status()[0].Stopped }

// diverge changes how the node's replica of shard 1 applies later entries.
func (w *world) diverge(name string, f func(r *register)) {
	m := w.nodes[name]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.regs[1].set(f)
}

// A replica that differs from the majority stops with instructions and stays stopped. The others continue
// (PROTOCOL 23).
func TestDivergedReplicaStops(t *testing.T) {
	for _, wrong := range []string{"n1", "n3"} { // the leader and a follower
		t.Run(wrong, func(t *testing.T) {
			inWorld(t, 3, 1, func(w *world) {
				w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
				w.put(1, "a=1")
				w.diverge(wrong, func(r *register) { r.result = 100 })
				w.put(1, "b=1")
				w.within(3*time.Minute, wrong+" stops", func() bool { return strings.Contains(w.stopped(wrong), "quorumta cluster rejoin") })
				w.put(1, "c=1")
				w.kill(wrong)
				w.start(wrong)
				w.within(10*time.Second, wrong+" is still stopped", func() bool { return strings.Contains(w.stopped(wrong), "quorumta cluster rejoin") })
				for _, name := range w.names {
					if name != wrong && w.stopped(name) != "" {
						w.t.Errorf("%s has stopped: %s", name, w.stopped(name))
					}
				}
			})
		})
	}
}

// While no majority of the replicas agrees, proposals are accepted but no node may deliver (PROTOCOL 23).
func TestDeliveryPausesWhileNoMajorityAgrees(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		w.put(1, "a=1")
		term, _ := w.node("n1").Term(1)
		w.diverge("n2", func(r *register) { r.result = 100 })
		w.diverge("n3", func(r *register) { r.result = 50 })
		w.put(1, "b=1")
		leading := func() bool {
			return !slices.ContainsFunc(w.names, func(name string) bool { _, ok := w.node(name).Term(1); return ok })
		}
		w.within(3*time.Minute, "nobody may deliver", leading)
		if err := w.node("n1").CheckAccepting(1); err != nil {
			w.t.Errorf("Accepting(1) = %v, want nil", err)
		}
		if _, err := w.node("n1").Propose(w.t.Context(), 1, term, []byte("c=1")); err != nil {
			w.t.Errorf("Propose() = %v, want nil", err)
		}
		w.kill("n1") // the next leader detects the divergence too
		w.start("n1")
		w.within(time.Minute, "another leads, and nobody may deliver", func() bool { return w.node("n2").Leader(1) != "" && leading() })
		time.Sleep(time.Minute)
		if !leading() {
			w.t.Error("Term(1) is valid again, want delivery to stay paused")
		}
	})
}

// The running digest misses a replica that returns the same results but writes different data. Comparing
// complete states finds it.
func TestScrubFindsDivergedState(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	tune := func(_ string, o *cluster.Options) { o.ScrubInterval = 10 * time.Minute }
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		w.put(1, "a=1")
		w.diverge("n2", func(r *register) { r.value = 'x' })
		w.put(1, "b=1")
		time.Sleep(5 * time.Minute)
		if s := w.stopped("n2"); s != "" {
			w.t.Errorf("n2 stopped before the scrub: %s", s)
		}
		w.within(10*time.Minute, "n2 stops", func() bool { return strings.Contains(w.stopped("n2"), "differs") })
	})
}

// Digest promptly reports which replica is unreachable.
func TestDigestReportsUnreachableReplica(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		w.leader(1)
		for _, deep := range []bool{false, true} {
			lost := "n1"
			if w.leader(1) == lost {
				lost = "n2"
			}
			w.net.Pause(lost)
			time.Sleep(3 * time.Second)
			leader := w.leader(1, lost)
			start := time.Now()
			digests, err := w.node(leader).Digest(w.t.Context(), deep)
			if elapsed := time.Since(start); err != nil || elapsed > 6*time.Second {
				w.t.Errorf("Digest(deep=%t) returned %v after %v, want nil within 6s", deep, err, elapsed)
			}
			missing := slices.IndexFunc(digests[0].Replicas, func(r health.ReplicaDigest) bool { return r.Error != "" })
			if digests[0].Differs() || len(digests[0].Replicas) != 3 || missing < 0 || digests[0].Replicas[missing].Node != lost {
				w.t.Errorf("Digest(deep=%t) with %s paused = %+v, want three replicas with an error for that one", deep, lost, digests[0].Replicas)
			}
			w.net.Resume(lost)
			time.Sleep(3 * time.Second)
		}
	})
}

// A leadership transfer does not fail a comparison, which waits for the next leader.
func TestDigestSucceedsDuringLeadershipTransfer(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		old := w.leader(1)
		next := "n2"
		if old == next {
			next = "n3"
		}
		for _, name := range w.running() {
			w.net.Delay(name, func(sim.Sent) time.Duration { return 2 * time.Millisecond })
		}
		time.Sleep(3 * time.Second)
		var all sync.WaitGroup
		all.Go(func() {
			if err := w.node(old).Transfer(w.t.Context(), 1, next); err != nil {
				w.t.Error(err)
			}
		})
		for i := range 20 {
			all.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				digests, err := w.node(old).Digest(w.t.Context(), false)
				if err != nil || len(digests[0].Replicas) != 3 || digests[0].Differs() {
					w.t.Errorf("Digest() call %d = %+v, %v, want three equal replicas", i, digests, err)
				}
			})
		}
		all.Wait()
	})
}
