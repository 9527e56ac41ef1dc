package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// A reservation keeps all other nodes running until its node has restarted or has been removed.
func TestWaitReservesOneNodeAtATime(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	first := c.Nodes[0].Config
	second := c.Nodes[1].Config
	must(t, "cluster", "wait", "--spare", "--config", first)
	if r := status(t, first).Reservation; r != nil {
		t.Fatalf("--spare has reserved %s", r.Node)
	}

	if out := must(t, "cluster", "wait", "--spare", "--reserve", "--config", first); !strings.Contains(out, "n1 is reserved") {
		t.Errorf("--reserve printed %q, want the local node to be reserved", out)
	}
	const held = "n1 is reserved for a restart by "
	if out := must(t, "cluster", "status", "--config", first); !strings.Contains(out, held) {
		t.Errorf("the status lacks the reservation: %s", out)
	}
	mustFail(t, 75, held, "cluster", "wait", "--local", "--spare", "--reserve", "--wait", "3s", "--config", second)
	mustFail(t, 1, held, "cluster", "drain", "n2", "--config", second)

	if err := errors.Join(c.Nodes[0].Stop(t.Context()), c.Nodes[0].Start()); err != nil {
		t.Fatal(err)
	}
	must(t, "cluster", "wait", "n1", "--config", second)
	must(t, "cluster", "wait", "n3", "--spare", "--reserve", "--config", second)
	must(t, "cluster", "remove", "n3", "--force", "--config", second)
	waitFor(t, "the removed node's reservation to end", func(context.Context) bool { return status(t, second).Reservation == nil })
}
