package group

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/test/sim"
)

// setLatency delays all traffic between the replicas by oneWay.
func setLatency(net *sim.Network, all []*testReplica, oneWay time.Duration) {
	for _, b := range all {
		net.Delay(b.name, func(sim.Sent) time.Duration { return oneWay })
	}
}

// Between distant nodes, an entry does not wait for earlier entries in flight.
func TestEntriesArePipelinedOverSlowLinks(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		const oneWay = 40 * time.Millisecond
		for _, b := range all {
			b.run()
		}
		setLatency(net, all, oneWay)
		l := leader(t, all)
		wait(t, "the way is known", func() bool { return l.g.RoundTrip() >= 2*oneWay && l.put("first") == nil })
		time.Sleep(time.Second)
		var proposing sync.WaitGroup
		elapsed := make([]time.Duration, 50)
		for i := range elapsed {
			proposing.Go(func() {
				start := time.Now()
				if err := l.put(fmt.Sprint(i)); err != nil {
					t.Error(err)
				}
				elapsed[i] = time.Since(start)
			})
			time.Sleep(7 * time.Millisecond)
		}
		proposing.Wait()
		slices.Sort(elapsed)
		if longest := elapsed[len(elapsed)-1]; longest > 2*oneWay+10*time.Millisecond {
			t.Errorf("the slowest commit took %v, want about one round trip of %v", longest, 2*oneWay)
		}
	})
}

// A follower that rejects a pipelined append catches up as soon as it accepts entries again
// (hashicorp/raft#612).
func TestRejectedAppendDoesNotStallPipeline(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*testReplica) {
		var rests [3]atomic.Bool
		for i, b := range all {
			b.o.RejectAppends = rests[i].Load
			g, err := New(b.o)
			if err != nil {
				t.Fatal(err)
			}
			b.g = g
			b.run()
		}
		setLatency(net, all, 10*time.Millisecond)
		l := leader(t, all)
		i := (slices.Index(all, l) + 1) % 3
		wait(t, "the way is known", func() bool { return l.g.RoundTrip() > 0 && l.put("first") == nil })
		for round := range 30 {
			var proposing sync.WaitGroup
			for n := range 20 {
				proposing.Go(func() {
					if err := l.put(fmt.Sprint(round, n)); err != nil {
						t.Error(err)
					}
				})
				rests[i].Store(n > 5 && n < 5+round%10)
				time.Sleep(3 * time.Millisecond)
			}
			proposing.Wait()
			wait(t, "the follower has everything", func() bool { return all[i].has(fmt.Sprint(round, 19)) })
		}
	})
}
