package queue

import (
	"fmt"
	"testing"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/queue/batch"
)

// An unknown outcome stays unknown whatever its cause, both locally and on the requesting node.
func TestUnknownOutcomeIsNotARejection(t *testing.T) {
	for _, reason := range []error{cluster.ErrDiskFull, group.ErrNotLeader} {
		if v := (batch.Verdict{Err: classifyProposeError(fmt.Errorf("%w: %w", group.ErrUnknownOutcome, reason))}); v.NotProposed() {
			t.Errorf("NotProposed() = true for %v, want false", v.Err)
		}
		if v := (batch.Verdict{Err: classifyProposeError(reason)}); !v.NotProposed() {
			t.Errorf("NotProposed() = false for %v, want true", v.Err)
		}
	}
}
