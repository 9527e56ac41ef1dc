package queue

import (
	"context"
	"fmt"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// remoteLeaderTransport simulates a shard that another node leads.
type remoteLeaderTransport struct {
	clusterTransport
	asked event.Entry
}

func (d *remoteLeaderTransport) Leader(uint16) string { return "n2" }

func (d *remoteLeaderTransport) Call(_ context.Context, _, _ string, request []byte) (reply []byte, err error) {
	d.asked, err = event.Decode(request)
	return []byte{byte(state.Applied)}, err
}

// While the cluster is at format version 6, the leader may be an older member that rejects unknown fields.
func TestForwardedProposalUsesClusterFormatVersion(t *testing.T) {
	for _, level := range []int{6, formatversion.Newest} {
		transport := &remoteLeaderTransport{}
		all := &shards{q: &Queue{o: Options{FormatVersion: func() int { return level }}}, node: transport}
		removed := &event.Removed{By: "quorumta", Withdrawn: true}
		v := all.Propose(t.Context(), 1, event.Group{ID: mail.NewMessageID(time.Now(), 1, [5]byte{}), Events: []event.Event{removed}})
		if v.Err != nil || v.Result != state.Applied {
			t.Fatalf("Propose() = %+v, want Applied", v)
		}
		if got := transport.asked.Groups[0].Events[0].(*event.Removed); got.Withdrawn != (level >= 7) || !removed.Withdrawn {
			t.Errorf("format version %d: proposed %+v, want Recalled only from version 7 and the original event unchanged", level, got)
		}
	}
}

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
