package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
)

// gauges collects the metrics of each node's newest process.
type gauges map[string]*sdkmetric.ManualReader

// tune gives a node a new meter.
func (g gauges) tune(name string, o *cluster.Options) {
	g[name] = sdkmetric.NewManualReader()
	o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(g[name])).Meter("")
}

// sum returns the sum of a gauge's series on a node.
func (g gauges) sum(t *testing.T, node, metric string) (sum int64) {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := g[node].Collect(context.Background(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if gauge, ok := m.Data.(metricdata.Gauge[int64]); ok && m.Name == metric {
				for _, point := range gauge.DataPoints {
					sum += point.Value
				}
			}
		}
	}
	return sum
}

// imageOf returns a snapshot of a running machine's disk.
func (w *world) imageOf(name string) *memDisk {
	return w.nodes[name].fs.CrashClone(vfs.CrashCloneCfg{})
}

// restoreImage stops a machine and replaces its disk.
func (w *world) restoreImage(name string, image *memDisk) {
	w.kill(name)
	w.nodes[name].fs = image
}

// A node that is rolled back while the others run is reported, and its replicas are rebuilt, including that of
// the control group (PROTOCOL 63).
func TestRolledBackNodeIsRebuilt(t *testing.T) {
	g := gauges{}
	inTunedWorld(t, 3, 1, g.tune, func(w *world) {
		w.put(1, "a=1")
		time.Sleep(10 * time.Second)
		image := w.imageOf("n2")
		w.put(1, "b=1")
		if _, err := w.node("n1").NewToken(w.t.Context(), time.Hour); err != nil { // an entry of the control group
			w.t.Fatal(err)
		}
		for _, name := range []string{"n1", "n3"} {
			w.stop(name)
			w.start(name)
			time.Sleep(10 * time.Second)
		}
		w.restoreImage("n2", image)
		w.start("n2")
		w.within(10*time.Second, "n2 reports both replicas", func() bool { return g.sum(w.t, "n2", "quorumta_raft_rolled_back") == 2 })
		w.within(time.Minute, "n2 has shard 1 again", func() bool {
			_, ok := w.get("n2", 1, "b")
			return ok && w.stopped("n2") == "" && w.node("n2").ControlStatus().Stopped == ""
		})
		w.awaitPlacement(1, 3)
		w.equal(1, w.names...)
	})
}

// One node is rolled back while a second is down, and the third fails before it can tell. When the third
// returns, each of its shards stops and keeps its data, also after a restart (PROTOCOL 63).
func TestForkedNodeStaysStopped(t *testing.T) {
	const shards = 3
	g := gauges{}
	inTunedWorld(t, 3, shards, g.tune, func(w *world) {
		w.put(1, "a=1")
		time.Sleep(10 * time.Second)
		image := w.imageOf("n1")
		w.kill("n2")
		for shard := range cluster.ShardID(shards) {
			w.put(shard+1, "only=1")
		}
		time.Sleep(time.Second)
		w.kill("n3")
		w.restoreImage("n1", image)
		w.start("n1")
		w.start("n2")
		w.put(1, "new=1") // the other shards stay idle
		time.Sleep(time.Minute)
		for start := range 2 {
			w.start("n3")
			w.within(5*time.Second, fmt.Sprintf("n3's shards have stopped after start %d", start+1), func() bool {
				return !slices.ContainsFunc(w.node("n3").Status(), func(s health.ShardStatus) bool {
					return !strings.Contains(s.Stopped, "quorumta cluster rejoin")
				})
			})
			time.Sleep(time.Minute)
			if n := g.sum(w.t, "n3", "quorumta_raft_diverged"); n < shards {
				w.t.Errorf("%d replicas are reported as diverged, want at least %d", n, shards)
			}
			for _, name := range []string{"n1", "n2"} {
				if n := g.sum(w.t, name, "quorumta_raft_diverged") + g.sum(w.t, name, "quorumta_raft_rolled_back"); n != 0 {
					w.t.Errorf("%s reports %d replicas, want none", name, n)
				}
			}
			w.put(1, "after=1")
			w.kill("n3")
		}
	})
}

// While one node's replica has stopped, the others report it, and a second node cannot give up its data although
// the control group has a quorum (PROTOCOL 63).
func TestRejoinThatWouldDestroyAQuorumIsRejected(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		time.Sleep(10 * time.Second)
		w.stop("n1")
		o := w.options(w.nodes["n1"])
		id, err := identity.Open(identity.Options{FS: o.FS, Dir: o.Dir, Name: "n1"})
		if err == nil {
			err = id.SetStage(identity.StageDiverged, 1)
		}
		if err != nil {
			w.t.Fatal(err)
		}
		w.start("n1")
		w.within(3*time.Second, "n2 reports n1's replica", func() bool { return slices.Equal(w.node("n2").Nodes()[0].Stopped, []cluster.ShardID{1}) })

		time.Sleep(10 * time.Second)
		w.stop("n3")
		time.Sleep(10 * time.Second)
		err = w.node("n2").Join(w.t.Context(), control.Member{Name: "n3", Incarnation: "new", Address: "n3:7900", MaxFormatVersion: newest})
		if err == nil || !strings.Contains(err.Error(), "repair n1 first") {
			w.t.Fatalf("Join() as n3 = %v, want advice to repair n1 first", err)
		}

		w.start("n3")
		w.put(1, "b=1")
		w.stop("n1")
		time.Sleep(10 * time.Second)
		w.join("n1")
		w.awaitPlacement(1, 3)
		w.equal(1, w.names...)
	})
}

// The map of an abandoned history has a higher version than the real one. The other nodes do not adopt it, or
// they would ignore every later change.
func TestMapOfAForkedNodeIsIgnored(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		newToken := func() {
			if _, err := w.node(w.leader(0)).NewToken(w.t.Context(), time.Hour); err != nil {
				w.t.Fatal(err)
			}
		}
		w.put(1, "a=1")
		time.Sleep(10 * time.Second)
		first, second := w.imageOf("n1"), w.imageOf("n2")
		for range 20 {
			newToken()
		}
		time.Sleep(5 * time.Second)
		abandoned := w.node("n3").Map().Version
		w.kill("n3")
		w.restoreImage("n1", first)
		w.restoreImage("n2", second)
		w.start("n1")
		w.start("n2")
		time.Sleep(10 * time.Second)
		w.start("n3")
		w.within(10*time.Second, "n3's replica of the control group stops", func() bool { return w.node("n3").ControlStatus().Stopped != "" })
		time.Sleep(5 * time.Second)
		w.stop("n1") // for a while the control group has no leader
		time.Sleep(5 * time.Second)
		w.start("n1")
		time.Sleep(10 * time.Second)
		for _, name := range []string{"n1", "n2"} {
			if version := w.node(name).Map().Version; version >= abandoned {
				w.t.Errorf("%s has map %d, want one before the abandoned %d", name, version, abandoned)
			}
		}
	})
}
