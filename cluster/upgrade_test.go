package cluster_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

// The format versions that the binaries in these tests support. The current binary requires previousRelease.
const (
	oldRelease      = 13
	previousRelease = 14
	currentRelease  = 15
)

// upgradeWorld is a cluster of three nodes whose binaries can be replaced.
type upgradeWorld struct {
	*world
	binaries map[string]int
	waiting  map[string]*runningUpgrade
}

// runningUpgrade is a node that was started with the current binary, and has not opened its shards yet.
type runningUpgrade struct {
	*cluster.Upgrade
	cancel func()
	result chan error
}

// inOldWorld runs f in a cluster of oldRelease, which has stored a=1 in shard 1.
func inOldWorld(t *testing.T, f func(w *upgradeWorld)) {
	u := &upgradeWorld{binaries: map[string]int{}, waiting: map[string]*runningUpgrade{}}
	tune := func(name string, o *cluster.Options) {
		o.MaxFormatVersion = max(oldRelease, u.binaries[name])
		if o.MaxFormatVersion == currentRelease {
			o.MinFormatVersion = previousRelease
			o.MinPeerVersion = previousRelease
		}
	}
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		u.world = w
		defer func() {
			for name := range u.waiting {
				u.abort(name)
			}
		}()
		u.awaitFormat(oldRelease, w.names...)
		w.put(1, "a=1")
		w.equal(1, w.names...)
		f(u)
	})
}

// install starts stopped nodes with another binary.
func (w *upgradeWorld) install(binary int, names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.binaries[name] = binary
		o := w.options(w.nodes[name])
		if !cluster.NeedsUpgrade(o) {
			w.start(name)
			continue
		}
		if _, err := cluster.Open(o); !errors.Is(err, cluster.ErrOldFormat) {
			w.t.Fatalf("Open() before the upgrade = %v, want ErrOldFormat", err)
		}
		upgrade, err := cluster.NewUpgrade(o)
		if err != nil {
			w.t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		r := &runningUpgrade{upgrade, cancel, make(chan error, 1)}
		go func() { r.result <- upgrade.Run(ctx) }()
		w.waiting[name] = r
	}
}

// abort stops a node that has not finished its upgrade.
func (w *upgradeWorld) abort(name string) {
	w.waiting[name].cancel()
	<-w.waiting[name].result
	delete(w.waiting, name)
}

// stopAll stops all nodes.
func (w *upgradeWorld) stopAll() {
	for _, name := range w.names {
		w.stop(name)
	}
}

// awaitFormat starts each node whose upgrade finishes, until the named ones run at the given format version.
func (w *upgradeWorld) awaitFormat(version int, names ...string) {
	w.t.Helper()
	w.within(time.Minute, "the nodes run at the expected format version", func() bool {
		for name, r := range w.waiting {
			if len(r.result) > 0 {
				if err := <-r.result; err != nil {
					w.t.Fatalf("upgrade of %s: %v", name, err)
				}
				delete(w.waiting, name)
				w.start(name)
			}
		}
		return !slices.ContainsFunc(names, func(name string) bool { return w.waiting[name] != nil || w.node(name).Map().FormatVersion != version })
	})
}

// expectObstacle requires that a node is still waiting after a minute, for a reason that contains the text.
func (w *upgradeWorld) expectObstacle(name, text string) {
	w.t.Helper()
	time.Sleep(time.Minute) // virtual time
	if err := w.waiting[name].Status().Obstacle; !strings.Contains(err.Error(), text) {
		w.t.Fatalf("%s waits because %q, want a reason with %q", name, err, text)
	}
}

// expectData requires that the named nodes have the old entry and accept a new one.
func (w *upgradeWorld) expectData(names ...string) {
	w.t.Helper()
	w.put(1, "b=1")
	w.equal(1, names...)
	if _, ok := w.get(names[0], 1, "a"); !ok {
		w.t.Errorf("%s has lost the entry from before the upgrade", names[0])
	}
}

// files returns the content of each file below a directory of a node.
func (w *upgradeWorld) files(name, dir string) map[string]string {
	all := map[string]string{}
	fs := w.nodes[name].fs
	entries, _ := fs.List(dir) // fails for a file
	for _, entry := range entries {
		path := fs.PathJoin(dir, entry)
		maps.Copy(all, w.files(name, path))
		f, err := fs.Open(path)
		if err != nil {
			w.t.Fatal(err)
		}
		content, _ := io.ReadAll(f) // fails for a directory
		all[path] = string(content)
		_ = f.Close()
	}
	return all
}

func TestStoppedClusterRaisesItsFormat(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.stopAll()
		w.install(currentRelease, "n1", "n2")
		w.expectObstacle("n1", "waiting for n3 ")
		w.install(currentRelease, "n3")
		w.awaitFormat(previousRelease, w.names...)
		w.expectData(w.names...)
		time.Sleep(time.Minute)
		w.awaitFormat(previousRelease, w.names...) // only an operator enables the newest version
		old := control.Member{Name: "n4", Incarnation: "x", Address: "n4:7900", MaxFormatVersion: oldRelease}
		if err := w.node("n1").Join(w.t.Context(), old); !errors.Is(err, cluster.ErrTooOld) {
			w.t.Errorf("Join() = %v, want ErrTooOld", err)
		}
		if err := w.node("n1").RedeemToken(w.t.Context(), nil, old); !errors.Is(err, cluster.ErrTooOld) {
			w.t.Errorf("RedeemToken() = %v, want ErrTooOld", err)
		}
	})
}

// That holds for peers of an old release, and for those of the previous one that have not finished their own upgrade.
func TestNodeUpgradedTooEarlyChangesNothing(t *testing.T) {
	for _, peers := range []int{oldRelease, previousRelease} {
		inOldWorld(t, func(w *upgradeWorld) {
			w.stopAll()
			w.install(peers, "n1", "n2")
			before := w.files("n3", "data")
			w.install(currentRelease, "n3")
			w.expectObstacle("n3", "an older version runs on n1, n2")
			w.expectData("n1", "n2")
			if err := w.waiting["n3"].ProceedWithout(w.t.Context(), []string{"n1", "n2"}); err == nil || !strings.Contains(err.Error(), "still running") {
				w.t.Errorf("ProceedWithout() of running nodes = %v, want a refusal", err)
			}
			w.abort("n3")
			if len(before) == 0 || !maps.Equal(before, w.files("n3", "data")) {
				w.t.Error("the node has changed its data directory")
			}
			w.install(peers, "n3")
			w.expectData(w.names...)
			w.awaitFormat(oldRelease, w.names...)
		})
	}
}

func TestUpgradeProceedsWithoutAMissingMember(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.stopAll()
		w.install(currentRelease, "n1")
		for want, names := range map[string][]string{"waiting for n2, n3 ": {"n3"}, "no quorum": {"n2", "n3"}, "not a member": {"n2", "n3", "n9"}} {
			if err := w.waiting["n1"].ProceedWithout(w.t.Context(), names); err == nil || !strings.Contains(err.Error(), want) {
				w.t.Errorf("ProceedWithout(%v) = %v, want an error with %q", names, err, want)
			}
		}
		w.install(currentRelease, "n2")
		w.expectObstacle("n2", "--without n3")
		if err := w.waiting["n1"].ProceedWithout(w.t.Context(), []string{"n3"}); err != nil {
			w.t.Fatal(err)
		}
		w.awaitFormat(previousRelease, "n1", "n2")
		w.expectData("n1", "n2")

		w.install(oldRelease, "n3")
		time.Sleep(time.Minute)
		if _, replicated := w.get("n3", 1, "b"); replicated || !strings.Contains(w.node("n1").Nodes()[2].Refusal, "too old") {
			w.t.Errorf("n3 is not refused with its old binary: %+v", w.node("n1").Nodes()[2])
		}
		w.stop("n3")
		w.stop("n2") // one upgraded member is enough to tell
		w.install(currentRelease, "n3")
		w.awaitFormat(previousRelease, "n3")
		w.expectData("n1", "n3")
	})
}

// A node was down while the previous release finished its upgrade, and returns with the current one.
func TestLaggingNodeFollowsItsCluster(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.stopAll()
		w.install(previousRelease, w.names...)
		w.within(time.Minute, "all members have announced their binary", func() bool {
			return !slices.ContainsFunc(w.node("n1").Map().Members, func(x control.Member) bool { return x.MaxFormatVersion != previousRelease })
		})
		w.stop("n3")
		w.within(time.Minute, "the upgrade is finished", func() bool { return w.node("n1").FinishUpgrade(w.t.Context()) == nil })
		w.awaitFormat(previousRelease, "n1", "n2")
		w.install(currentRelease, "n3")
		w.awaitFormat(previousRelease, "n3")
		w.expectData(w.names...)
	})
}

func TestInterruptedUpgradeResumes(t *testing.T) {
	for delay := 100 * time.Millisecond; delay < 4*time.Second; delay += 500 * time.Millisecond {
		inOldWorld(t, func(w *upgradeWorld) {
			w.stopAll()
			w.install(currentRelease, w.names...)
			time.Sleep(delay)
			for _, name := range w.names {
				w.abort(name)
			}
			w.install(currentRelease, w.names...)
			w.awaitFormat(previousRelease, w.names...)
			w.expectData(w.names...)
		})
	}
}

func TestClusterWithoutAMapIsUpgraded(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.stopAll()
		for _, name := range w.names {
			w.downgradeData(name, 1)
		}
		w.install(currentRelease, w.names...)
		w.awaitFormat(previousRelease, w.names...)
		w.expectData(w.names...)
	})
}

func TestUpgradeWaitsForAWitness(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.names = append(w.names, "w")
		w.nodes["w"] = &machine{name: "w", incarnation: "joined", joins: true, witness: true, fs: newMemDisk()}
		witness := control.Member{Name: "w", Incarnation: "joined", Address: "w:7900", MaxFormatVersion: oldRelease, Witness: true}
		if err := w.node("n1").Join(w.t.Context(), witness); err != nil {
			w.t.Fatal(err)
		}
		w.start("w")
		w.awaitFormat(oldRelease, "w")
		time.Sleep(time.Minute) // lets the replicas move
		w.stopAll()
		w.install(currentRelease, "n1", "n2", "n3")
		w.expectObstacle("n1", "waiting for w ")
		w.install(currentRelease, "w")
		w.awaitFormat(previousRelease, w.names...)
		w.put(1, "b=1")
	})
}

// A node cannot tell its format version in advance if its map file is lost. It stops as soon as it has replayed the map.
func TestOldMapFromTheLogIsNotAdopted(t *testing.T) {
	inOldWorld(t, func(w *upgradeWorld) {
		w.stopAll()
		m := w.nodes["n1"]
		m.bare = true
		if err := m.fs.Remove("data/map"); err != nil {
			w.t.Fatal(err)
		}
		w.binaries["n1"] = currentRelease
		node, err := cluster.Open(w.options(m))
		if err != nil {
			w.t.Fatal(err)
		}
		node.Host(func(cluster.ShardID) cluster.Machine { return &register{} })
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		if err := errors.Join(node.Run(ctx), node.Close()); !errors.Is(err, cluster.ErrOldFormat) || len(node.Map().Members) > 0 {
			w.t.Errorf("Run() = %v with the map %+v, want ErrOldFormat and no map", err, node.Map())
		}
		w.install(currentRelease, w.names...)
		w.awaitFormat(previousRelease, w.names...)
		w.expectData(w.names...)
	})
}
