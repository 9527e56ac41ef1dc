package cluster_test

import (
	"testing"
	"time"
)

// Within a second, a partitioned node knows that it has no quorum and no shard for new mail, whether it was the
// leader or a follower. The other nodes never doubt their quorum.
func TestPartitionedNodeNoticesWithinOneSecond(t *testing.T) {
	for cut, others := range map[string][]string{"n1": {"n2", "n3"}, "n3": {"n1", "n2"}} {
		inWorld(t, 3, 1, func(w *world) {
			w.put(1, "a=1")
			w.within(20*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
			time.Sleep(3 * time.Second)
			for _, other := range others {
				w.net.Cut(cut, other)
			}
			for elapsed := 10 * time.Millisecond; elapsed <= 4*time.Second; elapsed += 10 * time.Millisecond {
				time.Sleep(10 * time.Millisecond)
				for _, other := range others {
					if reachable, members := w.node(other).Reachable(); reachable < 2 || members != 3 {
						w.t.Fatalf("after %v, %s reaches %d of %d members, want a quorum", elapsed, other, reachable, members)
					}
				}
				reachable, _ := w.node(cut).Reachable()
				if err := w.node(cut).Accepting(1); elapsed >= time.Second && (reachable != 1 || err == nil) {
					w.t.Fatalf("after %v, %s reaches %d members and Accepting() = %v; want 1 and an error", elapsed, cut, reachable, err)
				}
			}
			w.net.Heal()
			w.within(10*time.Second, "the node accepts mail again", func() bool { return w.node(cut).Accepting(1) == nil })
		})
	}
}
