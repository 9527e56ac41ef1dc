package clustering

import (
	"testing"

	"quorumta/internal/admin/api"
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
	shard := api.Shard{Wanted: []string{"n2", "n3", "n4"}}
	if got, want := formatReplicas(shard), "n2@? n3@? n4@?"; got != want {
		t.Errorf("formatReplicas(%+v) = %q, want %q", shard, got, want)
	}
}
