package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/internal/testenv"
)

// Under load, a seeded schedule cuts links, pauses and kills nodes, and transfers leadership. No shard ever
// has two active leaders, no acknowledged entry is lost, and all replicas end up equal.
func TestRandomFaultsLoseNoEntries(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			inWorld(t, 3, 2, func(w *world) { (&chaos{world: w, rand: rand.New(rand.NewPCG(seed, 7)), value: "1"}).run() })
		})
	}
}

// The same schedule runs with two nodes in another zone, which fetch large entries from each other.
func TestRandomFaultsAcrossZonesLoseNoEntries(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for seed := range uint64(1) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			inZones(t, []string{"a", "b", "b"}, 2, func(w *world) {
				(&chaos{world: w, rand: rand.New(rand.NewPCG(seed, 8)), value: noise(4500)}).run()
			})
		})
	}
}

type chaos struct {
	*world
	rand  *rand.Rand
	value string // the value written under every key

	mu    sync.Mutex // guards live; never held while sleeping
	live  map[string]*cluster.Node
	acked sync.Map // shard/key of each acknowledged entry
}

func (c *chaos) run() {
	c.live = map[string]*cluster.Node{}
	for _, name := range c.names {
		c.live[name] = c.node(name)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for worker := range 6 {
		running.Go(func() { c.load(ctx, worker) })
	}
	running.Go(func() { c.watchActiveLeaders(ctx) })
	for range 25 {
		c.step()
		time.Sleep(time.Duration(c.rand.IntN(4000)) * time.Millisecond)
	}
	c.heal()
	time.Sleep(10 * time.Second)
	cancel()
	running.Wait()
	c.verify()
}

// step injects one random fault or transfer.
func (c *chaos) step() {
	a := c.names[c.rand.IntN(3)]
	b := c.names[c.rand.IntN(3)]
	switch c.rand.IntN(8) {
	case 0:
		c.net.Partition(a, b)
	case 1:
		c.net.PartitionOneWay(a, b)
	case 2, 3:
		c.net.Heal()
	case 4:
		c.net.Pause(a)
		time.Sleep(time.Duration(c.rand.IntN(3000)) * time.Millisecond)
		c.net.Resume(a)
	case 5, 6:
		c.set(a, nil)
		c.kill(a)
		time.Sleep(time.Duration(c.rand.IntN(5000)) * time.Millisecond)
		c.start(a)
		c.set(a, c.node(a))
	case 7:
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_ = c.node(a).Transfer(ctx, 1, b)
	}
}

func (c *chaos) set(name string, node *cluster.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if node == nil {
		delete(c.live, name)
		return
	}
	c.live[name] = node
}

func (c *chaos) alive() map[string]*cluster.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.live)
}

func (c *chaos) heal() {
	c.net.Heal()
	for _, name := range c.names {
		c.net.Resume(name)
	}
}

// load keeps proposing new keys, trying each on every live node until one acknowledges it.
func (c *chaos) load(ctx context.Context, worker int) {
	shard := uint16(worker%2 + 1)
	for i := 0; ctx.Err() == nil; i++ {
		key := fmt.Sprintf("%d-%d", worker, i)
		for _, name := range c.names {
			node := c.alive()[name]
			if node != nil && tryOn(node, shard, key+"="+c.value) == nil {
				c.acked.Store(fmt.Sprintf("%d/%s", shard, key), true)
				break
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// watchActiveLeaders fails the test if a shard ever has two active leaders.
func (c *chaos) watchActiveLeaders(ctx context.Context) {
	for ctx.Err() == nil {
		for shard := range uint16(2) {
			var holders []string
			for name, node := range c.alive() {
				if _, ok := node.Term(shard + 1); ok {
					holders = append(holders, name)
				}
			}
			if len(holders) > 1 {
				c.t.Errorf("shard %d has the active leaders %v, want at most one", shard+1, holders)
			}
		}
		time.Sleep(7 * time.Millisecond)
	}
}

func (c *chaos) verify() {
	count := 0
	c.acked.Range(func(k, _ any) bool {
		var shard uint16
		var key string
		if _, err := fmt.Sscanf(k.(string), "%d/%s", &shard, &key); err != nil {
			c.t.Fatal(err)
		}
		count++
		c.within(20*time.Second, key+" is on all", func() bool {
			return !slices.ContainsFunc(c.names, func(n string) bool { _, ok := c.get(n, shard, key); return !ok })
		})
		return true
	})
	c.t.Logf("%d acknowledged", count)
	if count < 200 {
		c.t.Errorf("%d entries were acknowledged, want at least 200", count)
	}
	for shard := range uint16(2) {
		c.equal(shard+1, c.names...)
	}
	for _, name := range c.names {
		for _, s := range c.node(name).Status() {
			if s.Stopped != "" {
				c.t.Errorf("%s: shard %d has stopped: %s", name, s.ID, s.Stopped)
			}
		}
	}
}
