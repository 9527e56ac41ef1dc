package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/cluster/identity"
)

// recoveredNode configures n3 as the only member of a new cluster, once its fields are set.
type recoveredNode struct {
	// from lists its former clusters, and address is where it listens.
	from    []string
	address string
	// callsOld makes it call n1 when it starts, as a node does whose configuration still lists the old members.
	callsOld bool
}

// tune is the function for inTunedWorld.
func (r *recoveredNode) tune(name string, o *cluster.Options) {
	if name != "n3" || r.address == "" {
		return
	}
	o.ClusterID = "c2"
	o.RecoveredFrom = r.from
	o.Listen = r.address
	o.Members = map[string]string{"n3": r.address}
	o.Incarnations = map[string]string{"n3": "recovered"}
	if r.callsOld {
		o.Members["n1"] = "n1:7900"
	}
}

// start replaces n3 with the recovered node.
func (r *recoveredNode) start(w *world, address string, from ...string) {
	w.kill("n3")
	r.address = address
	r.from = from
	w.nodes["n3"].fs = newMemDisk()
	w.start("n3")
}

// awaitStandDown waits until the nodes have stood down, and checks that they handle no mail.
func (w *world) awaitStandDown(names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.within(2*time.Second, name+" to stand down", func() bool { return w.node(name).StandDownReason() != nil })
		if reason := w.node(name).StartupWaitReason().Error(); !strings.Contains(reason, "on n3") || !strings.Contains(reason, "quorumta cluster rejoin") {
			w.t.Errorf("%s gives the reason %q, want the recovered node and the command", name, reason)
		}
		w.wantNoMail(name, 5*time.Second)
		select {
		case <-w.nodes[name].ended:
			w.t.Fatalf("Run() of %s returned, want it to wait for the operator", name)
		default:
		}
	}
}

func TestReturningNodesStandDown(t *testing.T) {
	var r recoveredNode
	inTunedWorld(t, 3, 1, r.tune, func(w *world) {
		w.put(1, "old=1")
		w.kill("n1")
		w.kill("n2")
		r.start(w, "n3:7900", "c1", "a later cluster")
		w.start("n1")
		w.start("n2")
		w.wantNoMail("n1", time.Second)
		w.awaitStandDown("n1", "n2")

		// They need no second proof.
		w.stop("n3")
		for _, name := range []string{"n1", "n2"} {
			w.kill(name)
			w.start(name)
		}
		w.awaitStandDown("n1", "n2")
	})
}

func TestRunningNodesStandDownWhenThePartitionEnds(t *testing.T) {
	var r recoveredNode
	inTunedWorld(t, 3, 1, r.tune, func(w *world) {
		w.put(1, "old=1")
		w.net.Partition("n1", "n3")
		w.net.Partition("n2", "n3")
		r.start(w, "n3:7900", "c1")
		time.Sleep(time.Minute)
		w.within(10*time.Second, "the old cluster to accept mail", func() bool { return w.node("n1").CheckAccepting(1) == nil })
		w.net.Heal()
		time.Sleep(5 * time.Second)
		w.awaitStandDown("n1", "n2")
		if err := w.try("n3", 1, "new=1"); err != nil {
			t.Errorf("the recovered node does not commit: %v", err)
		}
	})
}

func TestOnlyProofFromTheKnownAddressStopsANode(t *testing.T) {
	for name, other := range map[string]recoveredNode{
		"copy elsewhere":  {from: []string{"c1"}, address: "n3:7999"},
		"another cluster": {from: []string{"c0"}, address: "n3:7900"},
		"restore":         {address: "n3:7900"},
	} {
		t.Run(name, func(t *testing.T) {
			var r recoveredNode
			inTunedWorld(t, 3, 1, r.tune, func(w *world) {
				w.put(1, "old=1")
				r.start(w, other.address, other.from...)
				time.Sleep(5 * time.Second)
				r.callsOld = true
				for _, name := range []string{"n1", "n3"} {
					w.stop(name)
					w.start(name)
				}
				time.Sleep(time.Minute)
				for _, name := range []string{"n1", "n2"} {
					if err := w.node(name).CheckAccepting(1); err != nil {
						t.Errorf("%s accepts no mail: %v", name, err)
					}
				}
			})
		})
	}
}

func TestStartupWaitsOnlyForSilentMembers(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "old=1")
		restart := func() time.Duration {
			w.stop("n1")
			start := time.Now()
			w.start("n1")
			for w.node("n1").StartupWaitReason() != nil && time.Since(start) < time.Minute {
				time.Sleep(time.Millisecond)
			}
			return time.Since(start)
		}
		w.stop("n3")
		if waited := restart(); waited > 100*time.Millisecond {
			t.Errorf("the node waited %v for members that respond or refuse, want no delay", waited)
		}
		w.start("n3")
		w.awaitMember("n3") // until it listens, it refuses connections
		w.net.Partition("n1", "n3")
		if waited := restart(); waited < time.Second || waited > 2*time.Second {
			t.Errorf("the node waited %v for a silent member, want 1 to 2 s", waited)
		}
	})
}

func TestSurveyMembers(t *testing.T) {
	var r recoveredNode
	inTunedWorld(t, 3, 1, r.tune, func(w *world) {
		w.put(1, "old=1")
		disk := w.nodes["n1"].fs.CrashClone(vfs.CrashCloneCfg{})
		id, err := identity.Open(identity.Options{FS: disk, Dir: "data", Name: "n1"})
		if err != nil {
			t.Fatal(err)
		}
		o := cluster.SurveyOptions{Identity: id, Map: w.node("n1").Map(), Network: w.net.Host("copy")}
		check := func(hasLeader bool, recovered []string, running ...string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			s, err := cluster.SurveyMembers(w.t.Context(), o)
			if err != nil || !slices.Equal(s.Running, running) || !slices.Equal(s.Recovered, recovered) || (len(s.Leaders) > 0) != hasLeader {
				t.Errorf("SurveyMembers() = %+v, %v; want %v running, %v recovered, and a leader: %v", s, err, running, recovered, hasLeader)
			}
		}
		check(true, nil, "n1", "n2", "n3")
		w.put(1, "undisturbed=1")
		w.stop("n1")
		check(true, nil, "n2", "n3")
		w.net.Partition("copy", "n3")
		w.net.Partition("n2", "n3")
		check(false, nil, "n2")
		r.start(w, "n3:7900", "c1")
		w.net.Heal()
		check(false, []string{"n3"}) // n2 has stood down
	})
}
