package e2e

import (
	"context"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// A suspension applies on all nodes and survives their restarts until it is resumed. The history records it.
func TestSuspensionSurvivesRestarts(t *testing.T) {
	t.Parallel()
	tr := startTrialWith(t, binary, harness.TrialOptions{Nodes: 3, Edit: shortDrain})
	config := tr.Cluster.Nodes[0].Config
	waitFor(t, "the suspension to be accepted", func(context.Context) bool { // all members must have reported their format version
		_, _, status := command(t, "site", "suspend", "sink.example", "--domain", "--reason", "their request", "--config", config)
		return status == 0
	})
	known := func(context.Context) bool {
		for _, n := range tr.Cluster.Nodes {
			var all api.Sites
			out, _, status := command(t, "site", "list", "--config", n.Config, "--json")
			if status != 0 {
				return false
			}
			decode(t, out, &all)
			if len(all.Suspensions) != 1 || all.Suspensions[0].Reason != "their request" || all.Suspensions[0].Name != "sink.example" {
				return false
			}
		}
		return true
	}
	waitFor(t, "all nodes to list the suspension", known)
	ctx := t.Context()
	if _, err := tr.Load(ctx, load.Options{Sessions: 3, Count: 20}); err != nil {
		t.Fatal(err)
	}
	for _, n := range tr.Cluster.Nodes {
		bounded, cancel := context.WithTimeout(ctx, waitTimeout)
		if err := n.Stop(bounded); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(bounded); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	waitFor(t, "all nodes to list the suspension after their restarts", known)
	if got := tr.Sink.Stats().Messages; got != 0 {
		t.Errorf("%d messages were delivered during the suspension, want 0", got)
	}
	if out := must(t, "queue", "count", "--config", config, "--json"); !strings.Contains(out, `"due":20`) && !strings.Contains(out, `"due": 20`) {
		t.Errorf("queue count printed %s, want 20 due", out)
	}
	must(t, "site", "resume", "sink.example", "--domain", "--config", config)
	waitFor(t, "the mail to be delivered", func(context.Context) bool { return tr.Sink.Stats().Messages == 20 })
	if out := must(t, "events", "--config", config); !strings.Contains(out, `"suspend/domain/sink.example"`) || !strings.Contains(out, "unnoted") {
		t.Error("the events lack the suspension or its end")
	}
	if v := awaitVerdict(t, tr); !v.OK() || v.Duplicates > 0 {
		t.Errorf("verdict = %+v, want no loss or duplicates", v)
	}
	if _, _, status := command(t, "site", "suspend", "x", "--sender", "--login", "--config", config); status != 2 {
		t.Errorf("site suspend with --sender and --login exited with %d, want 2", status)
	}
}
