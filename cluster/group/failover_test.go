package group

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// testPeers implements Peers for replicas in one process.
type testPeers struct {
	all []*testReplica

	mu      sync.Mutex // guards the rest
	dead    raft.ServerID
	closing int // how many probes the dead replica's port still accepts
}

func (g *testPeers) RefusesConnections(_ context.Context, id raft.ServerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id != g.dead {
		return false
	}
	g.closing--
	return g.closing < 0
}

// kill stops a replica like kill -9. Its port still accepts closing probes.
func (g *testPeers) kill(net *sim.Network, b *testReplica, closing int) {
	g.mu.Lock()
	g.dead, g.closing = b.o.Self, closing
	g.mu.Unlock()
	net.Crash(b.name)
	b.halt()
}

// withPeers runs f with three running replicas that share a testPeers.
func withPeers(t *testing.T, f func(t *testing.T, net *sim.Network, g *testPeers)) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		g := &testPeers{all: all}
		for _, b := range all {
			b.o.Peers = g
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
			b.run()
		}
		f(t, net, g)
	})
}

// Failover is fast even if the killed leader's port outlives its connections by a moment (PROTOCOL 26).
func TestFailoverIsFastWhilePortCloses(t *testing.T) {
	for closing := range 5 {
		withPeers(t, func(t *testing.T, net *sim.Network, g *testPeers) {
			first := leader(t, g.all)
			if err := first.put("a"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			g.kill(net, first, closing)
			start := time.Now()
			rest := slices.DeleteFunc(slices.Clone(g.all), func(b *testReplica) bool { return b == first })
			leader(t, rest)
			if elapsed := time.Since(start); elapsed > 1200*time.Millisecond {
				t.Errorf("with %d probes accepted, failover took %v, want at most 1.2s", closing, elapsed)
			}
		})
	}
}
