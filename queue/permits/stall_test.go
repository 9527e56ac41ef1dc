package permits

import (
	"testing"
	"time"
)

// grow asks for connections for a while without closing any, and returns how many the node then has.
func grow(p *Permit, active, wanted int, period time.Duration, each func()) int {
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if active < wanted && p.MayOpenConnection(active, wanted) {
			active++
		}
		each()
	}
	return active
}

func TestStalledNodeGivesUpOneConnection(t *testing.T) {
	for _, limit := range []int{1, 3, 10} {
		inCluster(t, 3, func(w *testCluster) {
			stalled := w.nodes["n1"].Permit("hop", limit)
			healthy := w.nodes["n2"].Permit("hop", limit)
			stalled.SetDemand(Demand{Waiting: true})
			if got := grow(stalled, 0, limit, 15*time.Second, func() {}); got != limit {
				t.Fatalf("the first node has %d of %d connections", got, limit)
			}
			healthy.SetDemand(Demand{Waiting: true})
			if got := grow(healthy, 0, limit, time.Minute, func() { stalled.Covers(limit) }); got != 0 {
				t.Errorf("the limit of %d is exceeded by %d without a stall", limit, got)
			}
			if got := grow(healthy, 0, limit, time.Minute, func() {}); got != 1 {
				t.Errorf("with a limit of %d, the healthy node has %d connections, want 1", limit, got)
			}
		})
	}
}
