package cluster_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

func atLevel12(_ string, o *cluster.Options) { o.MaxFormatVersion = 12 }

// joinAtLevel12 adds a member, or a new incarnation of one.
func (w *world) joinAtLevel12(name string, witness bool) {
	w.t.Helper()
	if !slices.Contains(w.names, name) {
		w.names = append(w.names, name)
	}
	w.nodes[name] = &machine{name: name, incarnation: "joined", joins: true, witness: witness, fs: newMemDisk()}
	x := control.Member{Name: name, Incarnation: "joined", Address: name + ":7900", MaxFormatVersion: 12, Witness: witness}
	w.within(time.Minute, name+" has joined", func() bool {
		return w.callMember(func(ctx context.Context, node *cluster.Node) error { return node.Join(ctx, x) }, name) == nil
	})
	w.start(name)
}

func (w *world) setCordoned(name string, cordoned bool) {
	w.t.Helper()
	if err := w.callMember(func(ctx context.Context, node *cluster.Node) error { return node.SetCordoned(ctx, name, cordoned) }); err != nil {
		w.t.Fatal(err)
	}
}

// countLed returns how many shards the node leads.
func (w *world) countLed(name string) (count int) {
	for _, shard := range w.node(name).Shards() {
		if _, leads := w.node(name).Term(shard); leads {
			count++
		}
	}
	return count
}

func TestCordonedNodeVotesButDoesNotLead(t *testing.T) {
	inTunedWorld(t, 3, 3, atLevel12, func(w *world) {
		w.within(3*time.Minute, "n1 leads a shard", func() bool { return w.countLed("n1") == 1 })
		w.setCordoned("n1", true)
		w.within(5*time.Second, "n1 has handed over", func() bool { return w.countLed("n2")+w.countLed("n3") == 3 })
		if err := w.node("n2").Transfer(w.t.Context(), 1, "n1"); err == nil || !strings.Contains(err.Error(), "uncordon") {
			w.t.Errorf("Transfer() to a cordoned node = %v, want advice to uncordon it", err)
		}
		w.kill("n1")
		w.joinAtLevel12("n1", false)
		w.awaitPlacement(3, 3)
		time.Sleep(70 * time.Second) // longer than the cooldown of transfers
		w.kill("n2")
		w.within(2*time.Second, "n3 leads every shard with n1's vote", func() bool {
			if w.countLed("n1") > 0 {
				w.t.Fatal("the cordoned node leads a shard")
			}
			return w.countLed("n3") == 3
		})
		w.put(1, "a=1")
		w.setCordoned("n1", false)
		w.within(2*time.Minute, "n1 leads again", func() bool { return w.countLed("n1") > 0 })
	})
}

func TestCordonedNodeIsTheLastResort(t *testing.T) {
	inTunedWorld(t, 2, 2, atLevel12, func(w *world) {
		w.joinAtLevel12("w", true)
		w.awaitPlacement(2, 3)
		w.setCordoned("n1", true)
		delivers := func() bool { return w.countLed("n1") == 2 && !w.node("n1").Yields(1) && !w.node("n1").Yields(2) }
		w.within(10*time.Second, "n2 leads", func() bool { return w.countLed("n2") == 2 })
		w.kill("n2")
		w.within(10*time.Second, "n1 delivers after a failure", delivers)
		w.put(1, "a=1")
		w.start("n2")
		w.within(10*time.Second, "n1 leaves its mail to n2", func() bool { return w.countLed("n1") == 2 && w.node("n1").Yields(1) })
		w.within(10*time.Second, "n2 leads again", func() bool { return w.countLed("n2") == 2 })
		ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Second)
		defer cancel()
		if err := w.node("n2").Drain(ctx); err != nil {
			w.t.Fatal(err)
		}
		w.within(3*time.Second, "n1 delivers after a drain", delivers)
	})
}

func TestLeadershipStaysIfAllNodesAreCordoned(t *testing.T) {
	inTunedWorld(t, 3, 1, atLevel12, func(w *world) {
		for _, name := range w.names {
			w.setCordoned(name, true)
		}
		time.Sleep(5 * time.Second)
		w.kill(w.leader(1))
		leader := w.node(w.leader(1))
		w.put(1, "a=1")
		before, _ := leader.Term(1)
		time.Sleep(20 * time.Second)
		if term, leads := leader.Term(1); !leads || term != before || leader.Yields(1) {
			w.t.Errorf("term %d, leads %t, yields %t; want it to deliver in term %d", term, leads, leader.Yields(1), before)
		}
	})
}

func TestGrownClusterToleratesTwoFailuresWithFiveReplicas(t *testing.T) {
	for name, witness := range map[string]bool{"five full nodes": false, "four and a witness": true} {
		t.Run(name, func(t *testing.T) {
			inTunedWorld(t, 1, 2, atLevel12, func(w *world) {
				w.put(1, "before=1")
				for _, name := range []string{"n2", "n3", "n4", "n5"} {
					w.joinAtLevel12(name, witness && name == "n5")
				}
				w.awaitPlacement(2, 3)
				if err := w.node("n2").RaiseReplicas(w.t.Context(), 5); err != nil {
					w.t.Fatal(err)
				}
				w.awaitPlacement(2, 5)
				for _, count := range []int{-1, 0, 3, 6, 7} {
					if w.node("n2").RaiseReplicas(w.t.Context(), count) == nil {
						w.t.Errorf("RaiseReplicas(%d) succeeded", count)
					}
				}
				w.kill("n1")
				w.kill("n2")
				w.put(1, "after=1")
				w.put(2, "after=1")
				if _, ok := w.get(w.leader(1), 1, "before"); !ok {
					w.t.Error("an earlier entry was lost")
				}
			})
		})
	}
}
