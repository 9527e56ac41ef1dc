package group

import (
	"context"
	"errors"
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
	queried int // calls of AssessLeader
	waits   []time.Duration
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

func (g *testPeers) AssessLeader(ctx context.Context, id raft.ServerID, _ uint16, dead raft.ServerID) (LeaderAssessment, error) {
	g.mu.Lock()
	g.queried++
	if len(g.waits) > 0 {
		wait := g.waits[0]
		g.waits = g.waits[1:]
		g.mu.Unlock()
		return LeaderAssessment{Agrees: true, LeaseRemaining: wait}, nil
	}
	g.mu.Unlock()
	i := slices.IndexFunc(g.all, func(b *testReplica) bool { return b.o.Self == id })
	if i < 0 {
		return LeaderAssessment{}, errors.New("no such peer")
	}
	return g.all[i].g.AssessLeader(ctx, dead), nil
}

// kill stops a replica like kill -9. Its port still accepts closing probes.
func (g *testPeers) kill(net *sim.Network, b *testReplica, closing int) {
	g.mu.Lock()
	g.dead, g.closing = b.o.Self, closing
	g.mu.Unlock()
	net.Crash(b.name)
	b.halt()
}

// withPeers runs f with three running replicas that share a testPeers. They do not elect early.
func withPeers(t *testing.T, f func(t *testing.T, net *sim.Network, g *testPeers)) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		g := &testPeers{all: all}
		for _, b := range all {
			b.o.Peers = g
			b.older.Store(true)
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

// The replica that should win waits until the others' promises to the leader have expired, even if they were
// renewed meanwhile. They would deny their votes.
func TestFailoverWaitsForOtherPromises(t *testing.T) {
	withPeers(t, func(t *testing.T, net *sim.Network, g *testPeers) {
		first := leader(t, g.all)
		time.Sleep(3 * time.Second)
		i := slices.Index(g.all, first)
		other := g.all[(i+1)%3]
		r, err := other.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		r.failover.Store(&failover{leader: first.o.Self}) // prevent an automatic failover
		third := g.all[(i+2)%3]
		third.stop()
		third.stop = nil
		g.kill(net, first, 0)
		const more = 700 * time.Millisecond
		g.waits = []time.Duration{0, more, more, 0}
		start := time.Now()
		if !r.runFailover(context.Background(), first.o.Self) {
			t.Fatal("runFailover() = false, want true")
		}
		if elapsed := time.Since(start); elapsed < more+candidateHeadStart {
			t.Errorf("the campaign started after %v, before the other replica's wait of %v had ended", elapsed, more)
		}
		if len(g.waits) != 0 {
			t.Errorf("unused responses = %v, want the other replica to be polled again", g.waits)
		}
	})
}
