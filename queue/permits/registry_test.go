package permits

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

func TestPermitWorksAfterAQuietPeriod(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		held := map[string]*Permit{}
		for name, nd := range w.nodes {
			held[name] = nd.Permit("hop", 1)
		}
		time.Sleep(70 * time.Minute)
		runtime.GC()
		for name, p := range held {
			if grow(p, 0, 1, time.Second, func() {}) != 1 {
				t.Errorf("%s got no connection", name)
			}
			p.ConnectionClosed(0, true)
			if w.nodes[name].Permit("hop", 1) != p {
				t.Errorf("%s has two permits for one key", name)
			}
		}
	})
}

func TestUnusedPermitsAreFreed(t *testing.T) {
	const batch = 100
	now := time.Now()
	nd := New(Options{Now: func() time.Time { return now }})
	for round := range 10 {
		for i := range batch {
			nd.Permit(fmt.Sprint(round, "/", i), 1).MayOpenConnection(0, 1)
		}
		now = now.Add(2 * dormantAfter)
		if polled := len(nd.livePermits()); polled > 0 || len(nd.permits) > 3*batch {
			t.Fatalf("round %d: %d permits are polled and %d known", round, polled, len(nd.permits))
		}
		runtime.GC()
	}
}
