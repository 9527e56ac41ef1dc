package cluster_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
)

// A new cluster takes its replication factor from the options. Later starts use the one in the cluster map.
func TestReplicationFactorIsFixedAtBootstrap(t *testing.T) {
	replicas := 5
	tune := func(_ string, o *cluster.Options) { o.Replication = replicas }
	inTunedWorld(t, 5, 1, tune, func(w *world) {
		w.put(1, "a=1")
		w.awaitPlacement(1, 5)
		w.stop("n2")
		replicas = 3
		w.start("n2")
		w.put(1, "b=1")
		w.awaitPlacement(1, 5)
	})
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	for want, tune := range map[string]func(*cluster.Options){
		"replicas 4":   func(o *cluster.Options) { o.Replication = 4 },
		"-1 bytes":     func(o *cluster.Options) { o.TrailingBytes = -1 },
		"shards -1":    func(o *cluster.Options) { o.Shards = -1 },
		"shards 5000":  func(o *cluster.Options) { o.Shards = 5000 },
		"not listed a": func(o *cluster.Options) { o.Members, o.ClusterID = map[string]string{"n2": "", "n3": ""}, "c" },
	} {
		o := cluster.Options{Name: "n1", FS: vfs.NewMem()}
		tune(&o)
		if _, err := cluster.Open(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open() = %v, want an error containing %q", err, want)
		}
	}
}
