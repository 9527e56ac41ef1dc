package e2e

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/cluster/identity"
)

// dataOf returns a node's data directory.
func dataOf(n *harness.Node) string { return filepath.Join(filepath.Dir(n.Config), "data") }

// One node has mail that the recovered one lacks, and is recovered in turn although it has been marked as damaged.
func TestMailOfOtherNodesIsImportedAfterRecovery(t *testing.T) {
	t.Parallel()
	const common, later = 10, 3
	tr := startWithDeferredMail(t, common)
	old, newer := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1]
	checkReplicasEqual(t, "--config", old.Config)
	old.Kill()
	for _, lines := range []int{1, 1000, 20_000} {
		text := "X-Bench-ID: later" + strings.Repeat("x", lines%7) + "\r\n\r\n" + strings.Repeat("a line of the body of the message\r\n", lines)
		waitFor(t, "a message to be accepted", func(context.Context) bool {
			return testSubmit(newer.SMTP, "a@b.example", "c@sink.example", text) == nil
		})
	}
	mustFail(t, 1, "could not be imported because a node is running on it", "queue", "import", dataOf(newer), "--config", newer.Config)
	tr.Cluster.Kill()

	id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: dataOf(old), Name: old.Name})
	if err == nil {
		err = id.SetStage(identity.StageDamaged, 0, 1)
	}
	if err == nil {
		err = id.SetStage(identity.StageDiverged, 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	if said := must(t, "recover", "--config", old.Config, "--i-know-what-may-be-lost"); !strings.Contains(said, "because it is damaged") {
		t.Errorf("recover printed %s, want the condition of the replica", said)
	}
	restart(t, old)
	awaitRestored(t, old.Config, common)

	before := fileDigests(t, dataOf(newer))
	both := []string{"queue", "import", dataOf(newer), dataOf(tr.Cluster.Nodes[2]), "--config", old.Config}
	must(t, append(both, "--dry-run")...)
	awaitRestored(t, old.Config, common)
	must(t, both...)
	awaitRestored(t, old.Config, common+later)
	if said := must(t, both...); strings.Count(said, ": 0 messages imported") != 2 {
		t.Errorf("the repeated import printed %s, want nothing imported", said)
	}
	if !maps.Equal(before, fileDigests(t, dataOf(newer))) {
		t.Error("the import changed its source")
	}
	if said := must(t, "audit", "--config", old.Config); !strings.Contains(said, "queue import") {
		t.Errorf("the audit log lacks the import: %s", said)
	}
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	must(t, "queue", "release", "--restored", "--config", old.Config)
	must(t, "queue", "retry", "--all", "--config", old.Config)
	awaitArrivals(t, tr.Sink, common+later)

	// A store that no longer opens does not stand in the way of a recovery.
	old.Kill()
	if err := os.WriteFile(filepath.Join(dataOf(newer), "state", "marker.manifest.999999.MANIFEST-999999"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "--skip-unreadable", "recover", "--config", newer.Config, "--i-know-what-may-be-lost")
	must(t, "recover", "--config", newer.Config, "--i-know-what-may-be-lost", "--skip-unreadable")
	restart(t, newer)
	awaitLog(t, newer, "data from before the recovery is unreadable")
	waitFor(t, "every shard to respond", func(context.Context) bool { // one is enough for readiness
		out, _, status := command(t, "queue", "count", "--config", newer.Config, "--json")
		return status == 0 && !strings.Contains(out, "stale")
	})
	awaitRestored(t, newer.Config, common+later)
	mustFail(t, 1, "could not be imported", "queue", "import", filepath.Join(dataOf(newer), "before-recover"), "--config", newer.Config)
}

func TestRebuiltReplicaIsSetAsideUntilTheClusterHasItsMail(t *testing.T) {
	t.Parallel()
	tr := startWithDeferredMail(t, 10)
	n := tr.Cluster.Nodes[0]
	n.Kill()
	if err := os.WriteFile(filepath.Join(dataOf(n), "damaged", "1"), []byte("a bad block"), 0o600); err != nil {
		t.Fatal(err)
	}
	restart(t, n)
	awaitLog(t, n, "set a replica aside")
	awaitLog(t, n, "deleted a replica that was set aside")
}

func TestEmptyFilterIsAnError(t *testing.T) {
	t.Parallel()
	for act, flag := range map[string]string{
		"list": "--if", "count": "--age", "hold": "--state", "release": "--domain",
		"retry": "--if", "remove": "--sender", "bounce": "--domain", "reroute": "--sender",
	} {
		mustFail(t, 2, flag+" must not be empty", "queue", act, flag, "")
	}
	for _, line := range []string{
		"queue remove --search", "queue remove --app", "queue remove --login", "queue release 06h9agcppr01frnsjry9 --recipient",
		"rate reset bob --rate", "site suspend mx.example --for", "events --sender", "search is:open",
	} {
		mustFail(t, 2, "must not be empty", append(strings.Fields(line), "")...)
	}
	mustFail(t, 2, "--search can be given only once", "queue", "remove", "--search", "from:a.example", "--search", "-is:held")
}
