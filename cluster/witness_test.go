package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/internal/testenv"
)

// withWitness runs f with two full nodes and a witness.
func withWitness(t *testing.T, tune func(name string, o *cluster.Options), f func(w *world)) {
	t.Helper()
	inTunedWorld(t, 2, 0, tune, func(w *world) {
		w.put(1, "first=1")
		w.within(time.Minute, "the founders have said what they know", func() bool { return w.node("n1").Map().FormatVersion == newest })
		w.joinAs("w", true)
		w.awaitPlacement(2, 3)
		f(w)
	})
}

// Two nodes and a witness survive the loss of any one, without losing acknowledged entries (PROTOCOL 48).
func TestTwoNodesAndWitnessSurviveAnyOneFailure(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	withWitness(t, nil, func(w *world) {
		if len(w.nodes["w"].regs) > 0 {
			w.t.Error("the witness has state machines, want none")
		}
		if _, _, err := w.node("w").View(1); !errors.Is(err, cluster.ErrNoSuchShard) {
			w.t.Errorf("View(1) on the witness = %v, want ErrNoSuchShard", err)
		}
		time.Sleep(5 * time.Second)
		tr := w.traffic()
		for _, name := range []string{"n1", "w", "n2"} {
			w.kill(name)
			tr.refreshNodes()
			time.Sleep(20 * time.Second)
			w.start(name)
			tr.refreshNodes()
			time.Sleep(10 * time.Second)
		}
		for _, s := range w.node("w").Status() {
			if s.Leader == "w" {
				w.t.Errorf("the witness leads shard %d", s.ID)
			}
		}
		tr.end(4*time.Second, true)
	})
}

// A witness's log is limited. If it has discarded entries that a replica lacks, the shard waits for the node
// that has them, and never adopts the witness's empty state.
func TestWitnessNeverServesItsEmptyState(t *testing.T) {
	tune := func(_ string, o *cluster.Options) { o.SnapshotBytes, o.TrailingBytes = 64<<10, 128<<10 }
	withWitness(t, tune, func(w *world) {
		first := w.leader(1)
		other := map[string]string{"n1": "n2", "n2": "n1"}[first]
		w.kill(other)
		fill := strings.Repeat("x", 4<<10)
		for i := range 200 {
			w.put(1, fmt.Sprintf("k%d=%s", i, fill))
		}
		time.Sleep(5 * time.Second)
		missing := func() bool {
			return slices.ContainsFunc(w.node(first).Nodes(), func(x health.NodeStatus) bool {
				return x.Name == "w" && slices.Contains(x.StrandedMembers, other)
			})
		}
		if !missing() {
			w.t.Errorf("the witness does not list %s as lacking entries: Nodes() = %+v", other, w.node(first).Nodes())
		}
		w.kill(first)
		w.start(other)
		time.Sleep(time.Minute)
		if _, ok := w.node(other).Term(1); ok {
			w.t.Fatalf("%s became the leader although it lacks acknowledged entries", other)
		}
		w.start(first)
		w.put(1, "after=1")
		w.within(time.Minute, other+" has everything", func() bool {
			_, old := w.get(other, 1, "first")
			_, last := w.get(other, 1, "k199")
			return old && last
		})
		w.within(time.Minute, "the witness has what all need", func() bool { return !missing() })
		w.equal(1, "n1", "n2")
	})
}

// A witness can be replaced, gives up its replicas when a third full node joins, and cannot turn into a full
// node.
func TestAWitnessIsReplaced(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	withWitness(t, nil, func(w *world) {
		tr := w.traffic()
		w.joinAs("v", true)
		time.Sleep(10 * time.Second)
		w.awaitPlacement(2, 3) // a shard never has two witnesses
		w.remove("w", false)
		w.awaitPlacement(2, 3)
		w.join("n3")
		tr.refreshNodes()
		w.awaitPlacement(3, 3)
		w.within(time.Minute, "the witness has nothing any more", func() bool {
			return !slices.ContainsFunc(w.node("n1").Map().Shards, func(s control.Shard) bool {
				return slices.ContainsFunc(s.Replicas, func(id string) bool { return control.NameOf(id) == "v" })
			})
		})
		tr.end(2*time.Second, false)
		w.stop("v")
		o := w.options(w.nodes["v"])
		o.Witness = false
		if _, err := cluster.Open(o); err == nil || !strings.Contains(err.Error(), "belongs to a witness") {
			w.t.Errorf("Open() of a witness's directory as a full node = %v, want an error", err)
		}
		err := w.node("n1").Join(w.t.Context(), control.Member{Name: "x", Incarnation: "x", Address: "x:1", MaxFormatVersion: newest, Witness: true})
		if err != nil {
			w.t.Error(err)
		}
		err = w.node("n1").Join(w.t.Context(), control.Member{Name: "x", Incarnation: "y", Address: "x:1", MaxFormatVersion: newest})
		if err == nil || !strings.Contains(err.Error(), "is a witness") {
			w.t.Errorf("Join() of a witness as a full node = %v, want an error", err)
		}
	})
}
