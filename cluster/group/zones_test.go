package group

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// A proposal may return before Raft counts it as applied. AwaitReplication must wait for that entry too.
func TestAfarWaitsForEverythingInTheState(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		l := leader(t, all)
		if err := l.put("a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		have := func() bool {
			term, _ := l.g.Term()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			is, err := l.g.AwaitReplication(ctx, term, func(raft.ServerID) bool { return true })
			if err != nil {
				t.Error(err)
			}
			return is
		}
		if !have() {
			t.Error("AwaitReplication() = false for committed entries, want true")
		}
		applied, term := l.o.State.Applied()
		if err := l.o.State.RaiseApplied(max(applied, l.g.Status().Commit)+1, term); err != nil {
			t.Fatal(err)
		}
		if have() {
			t.Error("AwaitReplication() = true for an entry that only the leader's state has, want false")
		}
	})
}
