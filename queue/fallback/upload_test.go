package fallback

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/queue"
)

// newCluster returns the queue of a cluster that is not running.
func newCluster(t *testing.T) *queue.Queue {
	log := slog.New(slog.DiscardHandler)
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: log})
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return queue.New(node, queue.Options{Log: log, SpoolDir: t.TempDir()})
}
