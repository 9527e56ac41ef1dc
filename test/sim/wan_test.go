package sim_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With high latency between nodes, a client waits little more than one round trip, even under load. Claims are
// made ahead (PROTOCOL 32), so delivery throughput does not depend on their latency.
func TestDeliveryDoesNotWaitForClaims(t *testing.T) {
	const (
		messages = 1000
		oneWay   = 40 * time.Millisecond
		// most is two thirds of the time needed if each of the 20 connections waited for its claims.
		maximum = 4500 * time.Millisecond
	)
	t.Parallel()
	log := newRunLog(t)
	synctest.Test(t, func(t *testing.T) {
		log.begin()
		defer log.report(t)
		c := NewCluster(t, layout{nodes: 3}, rand.New(rand.NewPCG(1, 1)), log)
		k := newSink(c.net, rand.New(rand.NewPCG(1, 2)))
		if err := k.open(); err != nil {
			t.Fatal(err)
		}
		k.setBehavior(sinkBehavior{}) // reply at once
		defer k.close()
		defer c.Close()
		c.settle()
		c.net.SetLatency(func(from, to string) time.Duration {
			if from[0] != 'n' || to[0] != 'n' {
				return 0
			}
			return oneWay
		})
		time.Sleep(15 * time.Second) // virtual time, until the latency has been measured
		in := &load{cluster: c}
		start := time.Now()
		var sending sync.WaitGroup
		for i := range messages {
			l := &testMessage{id: fmt.Sprint(i), node: "n1", at: start, to: []string{"r@sink1.example"}, size: 500}
			in.messages = append(in.messages, l)
			sending.Go(func() {
				in.send(l)
				l.elapsed = time.Since(start)
			})
		}
		sending.Wait()
		half := slices.SortedFunc(slices.Values(in.messages), func(a, b *testMessage) int { return cmp.Compare(a.elapsed, b.elapsed) })[messages/2].elapsed
		t.Logf("half of the clients have their answer after %v", half)
		if half > 2*oneWay*8/5 {
			log.complain("half of the clients wait for more than %v, which is more than 1.6 round trips", half)
		}
		for k.count() < messages && time.Since(start) < time.Minute {
			time.Sleep(10 * time.Millisecond) // of virtual time
		}
		if elapsed := time.Since(start); elapsed > maximum {
			log.complain("%d messages have taken %v", messages, elapsed)
		} else {
			t.Logf("%d messages have taken %v", messages, elapsed)
		}
		if v := conclude(t, c, k, in.messages); v.copies > 0 || len(v.doubts) > 0 {
			log.complain("%d duplicates and %d recipients in doubt, want none", v.copies, len(v.doubts))
		}
	})
}
