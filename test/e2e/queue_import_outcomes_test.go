package e2e

import (
	"context"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// Mail that a newer directory shows as removed does not come back from an older one, whether they are imported
// together or one after the other. The new clusters have fewer shards, so some messages get new IDs.
func TestImportMergesOutcomesOfAllDirectories(t *testing.T) {
	t.Parallel()
	const all, kept = 12, 2
	tr := startWithDeferredMail(t, all)
	older, newer := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1]
	checkReplicasEqual(t, "--config", older.Config)
	var list struct{ Messages []struct{ ID string } }
	decode(t, must(t, "queue", "list", "--json", "--config", newer.Config), &list)
	older.Kill()
	for _, m := range list.Messages[kept:] {
		waitFor(t, "a message to be removed", func(context.Context) bool {
			_, _, status := command(t, "queue", "remove", m.ID, "--config", newer.Config)
			return status == 0
		})
	}
	tr.Cluster.Kill()

	together := startTrial(t, harness.TrialOptions{Nodes: 1}).Cluster.Nodes[0].Config
	must(t, "queue", "import", dataOf(older), dataOf(newer), "--config", together)
	awaitRestored(t, together, kept)

	separately := startTrial(t, harness.TrialOptions{Nodes: 1}).Cluster.Nodes[0].Config
	must(t, "queue", "import", dataOf(older), "--config", separately)
	if out := must(t, "queue", "import", "--dry-run", dataOf(newer), "--config", separately); !strings.Contains(out, "newer outcomes to import: 10") {
		t.Errorf("the dry run printed %s, want 10 messages with newer outcomes", out)
	}
	awaitRestored(t, separately, all)
	must(t, "queue", "import", dataOf(newer), "--config", separately)
	awaitRestored(t, separately, kept)
}
