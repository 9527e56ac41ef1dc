package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

func TestUnknownCountsAreNotShownAsZero(t *testing.T) {
	for want, shard := range map[string]api.Shard{
		"-\t-\t-\t-": {QueuedUnknown: true},
		"-\t-\t-\t7": {Queued: 7},
		"2\t9\t8\t0": {Term: 2, Commit: 9, Applied: 8},
	} {
		if got := formatCounts(shard); got != want {
			t.Errorf("formatCounts(%+v) = %q, want %q", shard, got, want)
		}
	}
}

// The operator of a leaderless shard must learn which nodes to restart, even from a node without a replica.
func TestUnknownReplicasAreNamed(t *testing.T) {
	shard := api.Shard{AssignedNodes: []string{"n2", "n3", "n4"}}
	if got, want := formatReplicas(shard), "n2@? n3@? n4@?"; got != want {
		t.Errorf("formatReplicas(%+v) = %q, want %q", shard, got, want)
	}
}

func TestStoppedReplicasAreListedBelowTheTable(t *testing.T) {
	var out strings.Builder
	status := &api.Status{Control: api.Shard{Leader: "n1"}, Shards: []api.Shard{
		{ID: 1, Leader: "n1", StopReason: "it has diverged", QueuedUnknown: true}, {ID: 2, Leader: "n1", Queued: 7},
	}}
	const want = `SHARD  LEADER  TERM  COMMIT  APPLIED  QUEUED  REPLICAS  HEARTBEAT
1      n1      -     -       -        -                 -
2      n1      -     -       -        7                 -

shard 1 STOPPED ON THIS NODE: it has diverged
`
	if err := printStatus(cli.Streams{Out: &out}, status, nil); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("printStatus() = %v, and printed:\n%s\nwant:\n%s", err, &out, want)
	}
}
