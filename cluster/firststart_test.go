package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster"
	"quorumta/cluster/wire"
)

// firstStart configures nodes as init does: the named ones are the initial members, and the others join.
func firstStart(initial ...string) func(string, *cluster.Options) {
	return func(name string, o *cluster.Options) {
		o.Incarnations, o.Joining, o.FirstStart = nil, false, &cluster.FirstStart{}
		if slices.Contains(initial, name) {
			o.FirstStart.Initial = initial
			o.Members = map[string]string{}
			for _, member := range initial {
				o.Members[member] = member + ":7900"
			}
		}
	}
}

// wipe kills the node and gives it an empty disk.
func (w *world) wipe(name string) {
	w.kill(name)
	w.nodes[name].fs = newMemDisk()
}

// wantWaiting checks that the node waits for a reason that contains the text, and has no replica.
func (w *world) wantWaiting(name, text string) {
	w.t.Helper()
	node := w.node(name)
	if err := node.StartupWaitReason(); err == nil || !strings.Contains(err.Error(), text) {
		w.t.Errorf("%s: Waiting() = %v, want an error containing %q", name, err, text)
	}
	if _, _, err := node.View(1); !errors.Is(err, cluster.ErrNoSuchShard) {
		w.t.Errorf("%s: View(1) returned %v, want ErrNoSuchShard", name, err)
	}
}

// awaitKey waits until the node's replica of shard 1 has the key.
func (w *world) awaitKey(name, key string) {
	w.t.Helper()
	w.within(time.Minute, name+" has the key "+key, func() bool {
		_, ok := w.get(name, 1, key)
		return ok
	})
}

// wantExit waits until the node has stopped by itself, with an error that contains the text.
func (w *world) wantExit(m *machine, text string) {
	w.t.Helper()
	select {
	case <-m.ended:
	case <-time.After(time.Minute):
		w.t.Fatalf("%s is still running, want it to stop with %q", m.name, text)
	}
	m.stop = nil
	if m.ending == nil || !strings.Contains(m.ending.Error(), text) {
		w.t.Errorf("%s: Run returned %v, want an error containing %q", m.name, m.ending, text)
	}
}

// The stale node may even be one that has never run: it cannot tell that the wiped node has.
func TestWipedNodeFormsNoQuorumWithStaleNode(t *testing.T) {
	for name, wiped := range map[string][]string{"stale": {"n2"}, "empty": {"n2", "n3"}} {
		t.Run(name, func(t *testing.T) {
			inTunedWorld(t, 3, 1, firstStart("n1", "n2", "n3"), func(w *world) {
				w.put(1, "first=1")
				w.awaitKey("n3", "first")
				w.stop("n3")
				w.put(1, "acknowledged=1")
				w.kill("n1")
				w.kill("n2")
				for _, name := range wiped {
					w.nodes[name].fs = newMemDisk()
				}
				w.start("n2")
				w.start("n3")
				time.Sleep(time.Minute)
				w.wantWaiting("n2", "waiting for")
				if leader := w.node("n3").Leader(1); leader != "" {
					w.t.Fatalf("%s leads the shard, want no leader without n1", leader)
				}
				w.start("n1")
				if len(wiped) == 1 {
					w.awaitKey("n2", "acknowledged")
				}
			})
		})
	}
}

func TestBootstrapWaitsForAllInitialMembers(t *testing.T) {
	tune, absent := firstStart("n1", "n2", "n3"), []string(nil)
	inTunedWorld(t, 3, 1, func(name string, o *cluster.Options) {
		if tune(name, o); name == "n2" {
			o.FirstStart.Absent = absent
		}
	}, func(w *world) {
		for _, name := range w.names {
			w.wipe(name)
		}
		w.start("n1")
		w.start("n2")
		time.Sleep(time.Minute)
		w.wantWaiting("n1", "waiting for n3")

		w.stop("n2")
		absent = []string{"n3"}
		w.start("n2")
		w.put(1, "first=1")
		if level := w.node("n1").Map().FormatVersion; level != newest {
			w.t.Errorf("level without n3 = %d, want %d", level, newest)
		}
		w.start("n3")
		w.awaitKey("n3", "first")
	})
}

// grow adds n2 and n3 to a cluster of one node.
func (w *world) grow() {
	w.put(1, "first=1")
	for _, name := range []string{"n2", "n3"} {
		w.join(name)
		w.awaitMember(name)
	}
	w.awaitKey("n2", "first")
	w.awaitKey("n3", "first")
	time.Sleep(10 * time.Second) // until both vote
}

func (w *world) awaitMember(name string) {
	w.t.Helper()
	w.within(time.Minute, name+" is a member", func() bool { return w.node(name).StartupWaitReason() == nil })
}

func TestFirstNodeOfGrownClusterRejoins(t *testing.T) {
	inTunedWorld(t, 1, 1, firstStart("n1"), func(w *world) {
		w.grow()
		w.wipe("n1")
		w.start("n1")
		w.awaitKey("n1", "first")
	})
}

func TestSecondClusterStopsWhenTheFirstReturns(t *testing.T) {
	inTunedWorld(t, 1, 1, firstStart("n1"), func(w *world) {
		w.grow()
		w.stop("n2")
		w.stop("n3")
		w.wipe("n1")
		w.start("n1")
		w.leader(1)
		w.start("n2")
		w.start("n3")
		w.wantExit(w.nodes["n1"], "original cluster is still running")
		w.put(1, "second=1")
		w.awaitKey("n2", "first")
		w.wantObsolete(w.nodes["n1"], cluster.ErrClone)
	})
}

func TestCloneIsRejected(t *testing.T) {
	for _, copied := range []string{"data", "configuration"} {
		t.Run(copied, func(t *testing.T) {
			tune := firstStart("n1", "n2", "n3")
			inTunedWorld(t, 3, 1, func(name string, o *cluster.Options) {
				if name != "clone" {
					tune(name, o)
					return
				}
				tune("n3", o)
				o.Name, o.Members["n3"] = "n3", o.Listen
			}, func(w *world) {
				w.put(1, "first=1")
				time.Sleep(10 * time.Second)
				before, clone := w.node("n1").Map(), &machine{name: "clone", fs: newMemDisk()}
				if copied == "data" {
					clone.fs = w.nodes["n3"].fs.CrashClone(vfs.CrashCloneCfg{})
				}
				w.nodes["clone"] = clone
				w.start("clone")
				w.wantExit(clone, "already running as n3")
				if copied == "data" {
					w.wantObsolete(clone, cluster.ErrClone)
				}
				w.put(1, "second=1")
				w.awaitKey("n3", "second")
				if after := w.node("n1").Map(); after.Version != before.Version {
					w.t.Errorf("the clone changed the map from\n%s\nto\n%s", before.Encode(), after.Encode())
				}
			})
		})
	}
}

// A removed node keeps a valid certificate. A node without quorum must not accept its map.
func TestFormerMemberCannotPushItsMap(t *testing.T) {
	inTunedWorld(t, 4, 1, firstStart("n1", "n2", "n3", "n4"), func(w *world) {
		w.put(1, "first=1")
		time.Sleep(5 * time.Second)
		w.kill("n4")
		forged := w.node("n1").Map()
		w.remove("n4", false)
		w.stop("n2")
		w.stop("n3")
		time.Sleep(10 * time.Second)
		forged.Version = 1 << 30
		port, err := wire.New(wire.Options{
			Self: "n4/" + w.node("n4").Incarnation(), Cluster: "c1", Listen: "n4:7900", Members: forged.Addresses(),
			Network: w.net.Host("n4"), Log: testLog(w.t, "n4"), Meter: noop.Meter{},
		})
		if err != nil {
			w.t.Fatal(err)
		}
		go func() { _ = port.Run(w.t.Context()) }()
		_, err = port.Call(w.t.Context(), "n1", wire.IntroduceMethod, forged.Encode())
		if err == nil || !strings.Contains(err.Error(), "former member") || w.node("n1").Map().Version == forged.Version {
			w.t.Errorf("pushing a map as a former member returned %v and left map %d, want a rejection", err, w.node("n1").Map().Version)
		}
	})
}
