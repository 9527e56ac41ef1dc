package delivery

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/delivery/dsn"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/queue"
	"quorumta/test/sim"
)

// replicas is a cluster of three nodes with one shard. Each node has its own resolver and its own view of the remote
// hosts, so the host that receives a message tells which node has sent it.
type replicas struct {
	network *sim.Network
	// leader leads the shard, and asks first before second.
	leader, first, second *testNode
}

// all returns the leader and its helpers.
func (c *replicas) all() []*testNode { return []*testNode{c.leader, c.first, c.second} }

// received returns how many messages a host has received from the leader and from each helper.
func (c *replicas) received(host string) (counts [3]int) {
	for i, h := range c.all() {
		counts[i] = len(h.remote(host).got())
	}
	return counts
}

// useSmarthost routes all mail to hop.example.
func (c *replicas) useSmarthost() {
	for _, h := range c.all() {
		h.remote("hop.example")
		h.rules(func(r *Rules) {
			r.Router = table(h.t, h.testNet, route.Router{Name: "smarthost", Hosts: [][]string{{"hop.example"}}})
		})
	}
}

// openReplicas starts the cluster. change, if non-nil, modifies the options of each node.
func openReplicas(t *testing.T, change func(*Options)) *replicas {
	t.Helper()
	return openReplicatedQueues(t, queue.Options{Log: slog.New(slog.NewTextHandler(t.Output(), nil))}, change)
}

// openReplicatedQueues is like openReplicas, but starts from the given options for the queues.
func openReplicatedQueues(t *testing.T, queueOptions queue.Options, change func(*Options)) *replicas {
	t.Helper()
	return openAtVersion(t, formatversion.Newest, queueOptions, change)
}

// openAtVersion is like openReplicatedQueues for a cluster at a format version.
func openAtVersion(t *testing.T, version int, queueOptions queue.Options, change func(*Options)) *replicas {
	t.Helper()
	c := &replicas{network: sim.NewNetwork()}
	names := []string{"n1", "n2", "n3"}
	members := map[string]string{"n1": "n1:7900", "n2": "n2:7900", "n3": "n3:7900"}
	storing, stopStoring := context.WithCancel(context.Background())
	delivering, stopDelivering := context.WithCancel(context.Background())
	var stores, deliverers sync.WaitGroup
	var nodes []*testNode
	var closers []func() error
	for _, name := range names {
		node, err := cluster.Open(cluster.Options{
			Name: name, Listen: members[name], Members: members, FirstStart: &cluster.FirstStart{Initial: names}, ClusterID: "c1", Shards: 1,
			MaxFormatVersion: version, Dir: "data", FS: vfs.NewMem(), Network: c.network.Host(name), MemoryBytes: 8 << 20, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		log := queueOptions.Log.With("node", name)
		h := &testNode{t: t, testNet: &testNet{remotes: map[string]*remote{}}}
		h.remote("sender.example")
		own := queueOptions
		own.Log, own.SpoolDir = log, t.TempDir()
		h.Queue = queue.New(node, own)
		o := Options{
			Process: h.Process(), Queue: h.Queue, Peers: node, Log: log,
			Sites:  site.Options{SMTP: smtpclient.Options{Hostname: name + ".example"}, Dial: h.dial},
			Router: table(t, h.testNet, route.Router{Name: "internet", MX: true}),
			Retry:  every(t, 15*time.Minute, 96*time.Hour), DSN: &dsn.Builder{Hostname: "us.example"},
		}
		if change != nil {
			change(&o)
		}
		if h.delivery, err = New(o); err != nil {
			t.Fatal(err)
		}
		stores.Go(func() { _ = node.Run(storing) })
		stores.Go(func() { _ = h.Queue.Run(storing) })
		deliverers.Go(func() { _ = h.delivery.Run(delivering) })
		nodes = append(nodes, h)
		closers = append(closers, node.Close)
	}
	t.Cleanup(func() {
		c.network.Heal()
		stopDelivering()
		deliverers.Wait()
		stopStoring()
		stores.Wait()
		for i, closeNode := range closers {
			if err := closeNode(); err != nil {
				t.Error(err)
			}
			c.network.Crash(names[i])
		}
		time.Sleep(time.Minute) // a dial outlives its call until its own timeout
	})
	time.Sleep(20 * time.Second) // leadership moves to the preferred node
	i := slices.IndexFunc(nodes, func(h *testNode) bool { return len(h.delivery.leaders.all()) > 0 })
	if i < 0 {
		t.Fatal("the shard has no leader")
	}
	c.leader = nodes[i]
	c.first = nodes[(i+1)%3]
	c.second = nodes[(i+2)%3]
	return c
}

// within fails the test unless f returns true within limit.
func (c *replicas) within(limit time.Duration, what string, f func() bool) {
	c.leader.t.Helper()
	testenv.PollEvery(c.leader.t, 50*time.Millisecond, limit, what, f)
}

// drained fails the test unless the queue is empty within limit.
func (c *replicas) drained(limit time.Duration) {
	c.leader.t.Helper()
	c.within(limit, "the queue is empty", func() bool {
		totals, err := c.second.Count(context.Background())
		return err == nil && totals.Total == 0
	})
}
