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
