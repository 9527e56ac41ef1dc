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
				w.net.Partition(cut, other)
			}
			for elapsed := 10 * time.Millisecond; elapsed <= 4*time.Second; elapsed += 10 * time.Millisecond {
				time.Sleep(10 * time.Millisecond)
				for _, other := range others {
					if reachable, members := w.node(other).Reachable(); reachable < 2 || members != 3 {
						w.t.Fatalf("after %v, %s reaches %d of %d members, want a quorum", elapsed, other, reachable, members)
					}
				}
				reachable, _ := w.node(cut).Reachable()
				if err := w.node(cut).CheckAccepting(1); elapsed >= time.Second && (reachable != 1 || err == nil) {
					w.t.Fatalf("after %v, %s reaches %d members and Accepting() = %v; want 1 and an error", elapsed, cut, reachable, err)
				}
			}
			w.net.Heal()
			w.within(10*time.Second, "the node accepts mail again", func() bool { return w.node(cut).CheckAccepting(1) == nil })
		})
	}
}

// A node that has just restarted may know the leader only from a status poll, or still have a long heartbeat
// timeout. It must notice a partition as soon as any other node.
func TestRestartedNodeNoticesPartitionWithinOneSecond(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		w.put(1, "a=1")
		w.within(20*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		w.kill("n3")
		time.Sleep(3 * time.Second)
		w.start("n3")
		for deadline := time.Now().Add(10 * time.Second); w.node("n3").CheckAccepting(1) != nil; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				w.t.Fatal("n3 does not accept mail after its restart")
			}
		}
		w.net.Partition("n3", "n1")
		w.net.Partition("n3", "n2")
		time.Sleep(time.Second + 10*time.Millisecond) // packets in flight still arrive
		if w.node("n3").CheckAccepting(1) == nil {
			w.t.Error("Accepting() = nil a second after the partition, want an error")
		}
	})
}
