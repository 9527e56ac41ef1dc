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

// Where the nodes are far apart a client waits for little more than one round trip, however
// many send. Claims are made ahead (PROTOCOL 32), and what a site gets does not depend on how
// long each takes.
func TestDeliveryDoesNotWaitForClaims(t *testing.T) {
	const (
		letters = 1000
		oneWay  = 40 * time.Millisecond
		// most is two thirds of what they take where each connection, of twenty, waits for
		// its claims.
		most = 4500 * time.Millisecond
	)
	t.Parallel()
	log := newDiary(t)
	synctest.Test(t, func(t *testing.T) {
		log.begin()
		defer log.report(t)
		c := NewCluster(t, layout{nodes: 3}, rand.New(rand.NewPCG(1, 1)), log)
		k := newSink(c.net, rand.New(rand.NewPCG(1, 2)))
		if err := k.open(); err != nil {
			t.Fatal(err)
		}
		k.setMood(mood{}) // it answers at once
		defer k.close()
		defer c.Close()
		c.settle()
		c.net.Lengthen(func(from, to string) time.Duration {
			if from[0] != 'n' || to[0] != 'n' {
				return 0
			}
			return oneWay
		})
		time.Sleep(15 * time.Second) // of virtual time, until the way is known
		in := &load{cluster: c}
		began := time.Now()
		var sending sync.WaitGroup
		for i := range letters {
			l := &letter{id: fmt.Sprint(i), node: "n1", at: began, to: []string{"r@sink1.example"}, size: 500}
			in.letters = append(in.letters, l)
			sending.Go(func() {
				in.send(l)
				l.took = time.Since(began)
			})
		}
		sending.Wait()
		half := slices.SortedFunc(slices.Values(in.letters), func(a, b *letter) int { return cmp.Compare(a.took, b.took) })[letters/2].took
		t.Logf("half of the clients have their answer after %v", half)
		if half > 2*oneWay*8/5 {
			log.complain("half of the clients wait for more than %v, which is more than 1.6 round trips", half)
		}
		for k.count() < letters && time.Since(began) < time.Minute {
			time.Sleep(10 * time.Millisecond) // of virtual time
		}
		if took := time.Since(began); took > most {
			log.complain("%d letters have taken %v", letters, took)
		} else {
			t.Logf("%d letters have taken %v", letters, took)
		}
		if v := conclude(t, c, k, in.letters); v.copies > 0 || len(v.doubts) > 0 {
			log.complain("%d second copies, %d in doubt", v.copies, len(v.doubts))
		}
	})
}
