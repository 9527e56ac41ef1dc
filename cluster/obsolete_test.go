package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
)

// wantObsolete checks that a node that has stopped refuses to start again, even after a power loss.
func (w *world) wantObsolete(m *machine, kind error) {
	w.t.Helper()
	m.fs = m.fs.CrashClone(vfs.CrashCloneCfg{})
	if _, err := cluster.Open(w.options(m)); !errors.Is(err, cluster.ErrObsolete) || !errors.Is(err, kind) {
		w.t.Fatalf("Open() of %s = %v, want ErrObsolete and %q", m.name, err, kind)
	}
}

// snapshot returns a copy of the running node's disk.
func (w *world) snapshot(name string) *memDisk {
	return w.nodes[name].fs.CrashClone(vfs.CrashCloneCfg{})
}

// rollBack kills the node and starts it on the snapshot.
func (w *world) rollBack(name string, snapshot *memDisk) {
	w.kill(name)
	w.nodes[name].fs = snapshot
	w.start(name)
}

// wantNoMail checks that the node accepts no mail for the given time, or until it stops.
func (w *world) wantNoMail(name string, d time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Millisecond) {
		select {
		case <-w.nodes[name].ended:
			return
		default:
		}
		if _, delivers := w.node(name).Term(1); delivers || w.node(name).CheckAccepting(1) == nil {
			w.t.Fatalf("%s accepts or delivers mail, with the map %s", name, w.node(name).Map().Encode())
		}
	}
}

// wantRolledBack checks that the starting node accepts no mail, stops, and leaves the other nodes running.
func (w *world) wantRolledBack(name string) {
	w.t.Helper()
	w.wantNoMail(name, 10*time.Second)
	w.wantExit(w.nodes[name], "was rolled back")
	w.wantObsolete(w.nodes[name], cluster.ErrClone)
	w.put(1, "second=1")
	w.awaitKey("n2", "second")
	w.awaitKey("n3", "second")
}

func TestFirstNodeRolledBackStops(t *testing.T) {
	for members := 1; members <= 2; members++ {
		t.Run(fmt.Sprint("members=", members), func(t *testing.T) {
			inTunedWorld(t, 1, 1, firstStart("n1"), func(w *world) {
				w.put(1, "first=1")
				var snapshot *memDisk
				for i, name := range []string{"n2", "n3"} {
					if time.Sleep(5 * time.Second); i+1 == members {
						snapshot = w.snapshot("n1")
					}
					w.join(name)
					w.awaitMember(name)
				}
				time.Sleep(20 * time.Second) // until all vote
				w.rollBack("n1", snapshot)
				w.wantRolledBack("n1")
			})
		})
	}
}

// The rolled-back node runs alone for long enough to get a higher map version than its cluster. That must neither
// save it nor stop the other nodes.
func TestRolledBackNodeWithNewerMapStops(t *testing.T) {
	inTunedWorld(t, 1, 1, firstStart("n1"), func(w *world) {
		w.put(1, "first=1")
		snapshot := w.snapshot("n1")
		w.grow()
		version := w.node("n2").Map().Version
		w.stop("n2")
		w.stop("n3")
		w.rollBack("n1", snapshot)
		for shards := 1; w.node("n1").Map().Version < 2*version+20; shards = 3 - shards {
			if err := w.node("n1").SetShards(context.Background(), shards); err != nil {
				w.t.Fatal(err)
			}
		}
		w.start("n2")
		w.start("n3")
		w.wantExit(w.nodes["n1"], "was rolled back")
		w.put(1, "second=1")
		w.awaitKey("n2", "second")
		w.awaitKey("n3", "second")
	})
}

// The other members cannot call a node that comes back at another address, but its configuration lists them.
func TestRolledBackNodeQueriesConfiguredMembers(t *testing.T) {
	tune, moved := firstStart("n1"), false
	inTunedWorld(t, 1, 1, func(name string, o *cluster.Options) {
		if tune(name, o); name == "n1" && moved {
			o.Listen, o.Members = "n1:7901", map[string]string{"n1": "n1:7901", "n2": "n2:7900"}
		}
	}, func(w *world) {
		w.put(1, "first=1")
		snapshot := w.snapshot("n1")
		w.grow()
		moved = true
		w.rollBack("n1", snapshot)
		w.wantRolledBack("n1")
	})
}

// A node with an empty disk and a new cluster ID, as after cluster bootstrap, cannot talk to the old members.
func TestNoBootstrapWhileAnotherClusterCalls(t *testing.T) {
	tune, id := firstStart("n1"), "c1"
	inTunedWorld(t, 1, 1, func(name string, o *cluster.Options) {
		tune(name, o)
		o.ClusterID = id
	}, func(w *world) {
		w.grow()
		w.wipe("n1")
		id = "c2"
		w.start("n1")
		w.wantNoMail("n1", 10*time.Second)
		w.wantWaiting("n1", "second cluster")
		w.stop("n2")
		w.stop("n3")
		w.within(time.Minute, "n1 accepts mail", func() bool { return w.node("n1").CheckAccepting(1) == nil })
	})
}

// The only voter is not obsolete if its stored map is merely older than its log, or its cluster has shrunk.
func TestOnlyVoterRestarts(t *testing.T) {
	inTunedWorld(t, 1, 1, firstStart("n1"), func(w *world) {
		restart := func() {
			w.kill("n1")
			w.start("n1")
			time.Sleep(5 * time.Second)
			w.within(time.Minute, "n1 accepts mail", func() bool { return w.node("n1").CheckAccepting(1) == nil })
		}
		w.put(1, "first=1")
		time.Sleep(5 * time.Second)
		oldMap := w.readFile("n1", "data/map")
		w.join("n2")
		w.awaitMember("n2")
		w.kill("n1")
		w.writeFile("n1", "data/map", oldMap)
		w.start("n1")
		time.Sleep(5 * time.Second)
		restart()
		w.stop("n2")
		w.remove("n2", true)
		restart()
		w.names = append(w.names, "n2")
		w.start("n2")
		w.wantExit(w.nodes["n2"], "has left the cluster")
		w.wantObsolete(w.nodes["n2"], cluster.ErrRemoved)
		restart()
	})
}

// readFile returns the content of a file on the node's disk.
func (w *world) readFile(name, path string) []byte {
	w.t.Helper()
	f, err := w.nodes[name].fs.Open(path)
	if err != nil {
		w.t.Fatal(err)
	}
	text, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		w.t.Fatal(err)
	}
	return text
}

// writeFile replaces a file on the node's disk.
func (w *world) writeFile(name, path string, text []byte) {
	w.t.Helper()
	f, err := w.nodes[name].fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		w.t.Fatal(err)
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		w.t.Fatal(err)
	}
}
