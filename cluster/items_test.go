package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
)

// A caller reads the map and then an item's content, so the item may be replaced in between. Every node must
// distinguish that from missing content, whether or not it has a replica of the control group.
func TestReplacedItemIsNotReportedAsMissing(t *testing.T) {
	inWorld(t, 4, 1, func(w *world) {
		w.put(1, "ready=1")
		keep := func(text string, before control.Item) (x control.Item) {
			w.within(time.Minute, "the item is stored", func() bool {
				return w.node("n1").StoreItem(w.t.Context(), control.Item{Name: "token"}, []byte(text), before.Number, 1) == nil
			})
			time.Sleep(5 * time.Second) // until every replica has applied it
			return w.node("n1").Map().NewestItem("token")
		}
		old := keep("old", control.Item{})
		current := keep("current", old)
		future := control.Item{Name: "token", Number: current.Number + 1000}
		if !slices.ContainsFunc(w.names, func(name string) bool {
			_, err := w.node(name).Row(0, []byte("map"))
			return err != nil
		}) {
			w.t.Fatal("every node has a replica of the control group, want one without")
		}
		for _, name := range w.names {
			node := w.node(name)
			if content, err := node.Content(w.t.Context(), current); err != nil || string(content) != "current" {
				w.t.Errorf("%s: Content(current) = %q, %v", name, content, err)
			}
			if _, err := node.Content(w.t.Context(), old); !errors.Is(err, control.ErrVersionConflict) || !errors.Is(err, cluster.ErrNoContent) {
				w.t.Errorf("%s: Content(old) = %v, want ErrOvertaken and ErrNoContent", name, err)
			}
			if _, err := node.Content(w.t.Context(), future); errors.Is(err, control.ErrVersionConflict) || !errors.Is(err, cluster.ErrNoContent) {
				w.t.Errorf("%s: Content(future) = %v, want only ErrNoContent", name, err)
			}
		}
	})
}
