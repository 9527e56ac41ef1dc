package health

import (
	"slices"
	"testing"

	"quorumta/cluster/control"
)

// A dead member's last report lists shards that other nodes lead by now.
func TestDeadMembersLeadNothing(t *testing.T) {
	last := Report{Shards: map[uint16]ReplicaReport{2: {IsLeader: true}, 3: {}}}
	n2 := control.Member{Name: "n2"}
	if leaderships := NewNodeStatus(n2, last, true).LedShards; !slices.Equal(leaderships, []control.ShardID{2}) {
		t.Errorf("Leads of a live member = %v, want [2]", leaderships)
	}
	if leaderships := NewNodeStatus(n2, last, false).LedShards; len(leaderships) > 0 {
		t.Errorf("Leads of a dead member = %v, want none", leaderships)
	}
}
