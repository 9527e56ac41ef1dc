package audit

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/queue"
	"quorumta/test/sim"
)

// testCluster is a cluster with audit logs, in virtual time.
type testCluster struct {
	t         *testing.T
	net       *sim.Network
	nodes     []*testNode
	retention atomic.Pointer[Retention]
}

// testNode is a member of a testCluster.
type testNode struct {
	*Trail
	name, file string
	node       *cluster.Node
	queue      *queue.Queue
	stopTrail  func()
}

// inCluster runs f with the named nodes and one shard.
func inCluster(t *testing.T, names []string, f func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, log := &testCluster{t: t, net: sim.NewNetwork()}, slog.New(slog.DiscardHandler)
		c.retention.Store(&Retention{Period: 400 * 24 * time.Hour, ClassBytes: 64 << 20})
		members, incarnations := map[string]string{}, map[string]string{}
		for _, name := range names {
			members[name], incarnations[name] = name+":7900", "i"+name
		}
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		defer func() {
			for _, n := range c.nodes {
				n.stopTrail()
			}
			cancel()
			running.Wait()
			for _, n := range c.nodes {
				if err := n.node.Close(); err != nil {
					t.Error(err)
				}
			}
		}()
		for _, name := range names {
			node, err := cluster.Open(cluster.Options{
				Name: name, Listen: members[name], Members: members, Incarnations: incarnations, ClusterID: "c1", Shards: 1, Dir: "data", FS: sim.NewDisk(),
				Network: c.net.Host(name), MemoryBytes: 8 << 20, MaxFormatVersion: formatversion.Newest, Log: log, OnFatal: func(err error) { t.Error(err) },
			})
			if err != nil {
				t.Fatal(err)
			}
			n := &testNode{name: name, node: node, file: filepath.Join(t.TempDir(), PendingFileName)}
			n.queue = queue.New(node, queue.Options{Log: log, SpoolDir: t.TempDir()})
			running.Go(func() { _ = node.Run(ctx) })
			running.Go(func() { _ = n.queue.Run(ctx) })
			c.startTrail(n)
			c.nodes = append(c.nodes, n)
		}
		c.leader()
		f(t, c)
	})
}

// startTrail gives a node a new Trail, which reads its file.
func (c *testCluster) startTrail(n *testNode) {
	trail := New(Options{
		Node: n.name, Queue: n.queue, File: n.file, Retention: func() Retention { return *c.retention.Load() }, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = trail.Run(ctx) })
	n.Trail, n.stopTrail = trail, func() { cancel(); running.Wait() }
}

// await waits for a condition, for up to two virtual minutes.
func (c *testCluster) await(what string, condition func() bool) {
	c.t.Helper()
	testenv.PollEvery(c.t, 100*time.Millisecond, 2*time.Minute, what, condition)
}

// leader waits for a node that leads the audit log's shard.
func (c *testCluster) leader() *testNode {
	c.t.Helper()
	i := -1
	c.await("a leader", func() bool {
		i = slices.IndexFunc(c.nodes, func(n *testNode) bool { _, ok := n.node.Term(1); return ok })
		return i >= 0
	})
	return c.nodes[i]
}

// isolate partitions a node from all others.
func (c *testCluster) isolate(n *testNode) {
	for _, other := range c.nodes {
		if other != n {
			c.net.Partition(n.name, other.name)
		}
	}
}

// awaitReplication waits until no node has a waiting record.
func (c *testCluster) awaitReplication() {
	c.t.Helper()
	c.await("the records to be replicated", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return len(n.outbox.records()) > 0 })
	})
}

// list returns a node's records of some classes, or of all, oldest first.
func (n *testNode) list(classes ...Class) (all []Record, missing string) {
	if len(classes) == 0 {
		classes = Classes
	}
	missing = n.Each(context.Background(), Filter{Classes: classes}, func(r *Record) bool { all = append(all, *r); return true })
	slices.Reverse(all)
	return all, missing
}

// follower reads the log as a SIEM does.
type follower struct {
	cursor  string
	records []FeedRecord
}

// catchUp reads all records that a node has after the cursor.
func (f *follower) catchUp(t *testing.T, n *testNode) {
	t.Helper()
	for {
		cursor, err := ParseCursor(f.cursor)
		if err != nil {
			t.Fatal(err)
		}
		list, _, err := n.RecordsAfter(t.Context(), cursor)
		if err != nil {
			t.Fatal(err)
		}
		if len(list) == 0 {
			return
		}
		f.records, f.cursor = append(f.records, list...), list[len(list)-1].Cursor.String()
	}
}
