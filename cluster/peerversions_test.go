package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

// inOldWorld runs f in a cluster of three nodes at format version 12. upgrade gives a stopped node a binary that
// requires version 13 of its peers.
func inOldWorld(t *testing.T, f func(w *world, upgrade func(name string))) {
	upgraded := map[string]bool{}
	tune := func(name string, o *cluster.Options) {
		o.MaxFormatVersion = 12
		if upgraded[name] {
			o.MaxFormatVersion = 13
			o.MinPeerVersion = 13
		}
	}
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		for _, name := range w.names {
			w.within(20*time.Second, name+" has format version 12", func() bool { return w.node(name).Map().FormatVersion == 12 })
		}
		w.put(1, "a=1")
		w.equal(1, w.names...)
		f(w, func(name string) { upgraded[name] = true })
	})
}

// refusals returns the number of members that a node refuses as too old.
func (w *world) refusals(name string) (count int) {
	for _, x := range w.node(name).Nodes() {
		if strings.Contains(x.Refusal, "supports format version 12, but 13 is required") && !x.Alive {
			count++
		}
	}
	return count
}

func TestTooOldPeersAreRefusedAndUnharmed(t *testing.T) {
	inOldWorld(t, func(w *world, upgrade func(string)) {
		w.stop("n3")
		upgrade("n3")
		w.start("n3")
		w.within(20*time.Second, "n3 refuses both peers", func() bool { return w.refusals("n3") == 2 })
		w.within(20*time.Second, "the old nodes commit", func() bool { return w.try("n1", 1, "b=1") == nil || w.try("n2", 1, "b=1") == nil })
		time.Sleep(time.Minute) // virtual time
		if _, replicated := w.get("n3", 1, "b"); replicated {
			w.t.Error("n3 has replicated from a peer that is too old")
		}
		for _, x := range w.node("n1").Nodes() {
			if x.Alive != (x.Name != "n3") {
				w.t.Errorf("on n1, %s has Alive = %t, want only n3 to be down", x.Name, x.Alive)
			}
		}
		for _, name := range []string{"n1", "n2"} {
			w.stop(name)
			upgrade(name)
			w.start(name)
		}
		w.within(20*time.Second, "n3 refuses no peer", func() bool { return w.refusals("n3") == 0 })
		w.within(20*time.Second, "n3 catches up", func() bool { _, ok := w.get("n3", 1, "b"); return ok })
	})
}

// The stored map records the old binaries, which must not count against the new ones.
func TestOldClusterStartsWithNewBinaries(t *testing.T) {
	inOldWorld(t, func(w *world, upgrade func(string)) {
		for _, name := range w.names {
			w.stop(name)
			upgrade(name)
		}
		for _, name := range w.names {
			w.start(name)
		}
		w.put(1, "b=1")
		w.equal(1, w.names...)
		if level := w.node("n1").Map().FormatVersion; level != 12 {
			w.t.Errorf("format version = %d, want 12", level)
		}
		old := control.Member{Name: "n4", Incarnation: "x", Address: "n4:7900", MaxFormatVersion: 12}
		if err := w.node("n1").Join(w.t.Context(), old); !errors.Is(err, cluster.ErrTooOld) {
			w.t.Errorf("Join() = %v, want ErrTooOld", err)
		}
		if err := w.node("n1").RedeemToken(w.t.Context(), nil, old); !errors.Is(err, cluster.ErrTooOld) {
			w.t.Errorf("RedeemToken() = %v, want ErrTooOld", err)
		}
	})
}
