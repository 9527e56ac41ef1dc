package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/cluster/control"
)

// NodeStatus is the status of a member.
type NodeStatus struct {
	Name    string
	Address string
	// Alive is set if it has responded within the last two seconds.
	Alive bool
	// Boot is a random ID of its process, or 0 if it has never responded.
	Boot uint64
	// Version is the version of its binary.
	Version string
	// FreeBytes is the free space on its data directory's disk, in bytes.
	FreeBytes uint64
	// LowOnDisk is set if FreeBytes is below the minimum, so that it avoids leadership.
	LowOnDisk bool
	// SlowDisk is set if its disk has stalled or is much slower than the others, so that it avoids leadership.
	SlowDisk bool
	// LedShards lists the shards that it leads. It is empty if the member is not alive.
	LedShards []control.ShardID
	// Stopped lists the shards whose replicas on it have stopped, with 0 for the control group. It is empty if
	// the member is not alive.
	Stopped []control.ShardID
	// Draining is set if it is giving up leadership and accepts none.
	Draining bool
	// Leaving is set while its replicas move away before its removal.
	Leaving bool
	// MaxFormatVersion is the newest format version that its binary supports.
	MaxFormatVersion int
	// Refusal explains that its binary is too old to be a peer, or is empty.
	Refusal string
	// Witness is set if it votes and stores recent log entries, but holds no queue. StrandedMembers names the members
	// that need entries that this witness has discarded.
	Witness         bool
	StrandedMembers []string
	// SharedSettings holds its values of the settings that must be the same on all members, or nil if it does not
	// report them.
	SharedSettings map[string]string
}

// ReplicaStatus is one member's replica of a shard as its leader sees it.
type ReplicaStatus struct {
	Node string
	// Incarnation distinguishes the node from earlier nodes with the same name.
	Incarnation string
	Applied     uint64
	Voter       bool
	// Contact is when it last responded to the leader, or zero if unknown.
	Contact time.Time
}

// ShardStatus is the state of a shard.
type ShardStatus struct {
	ID       control.ShardID
	Leader   string // "" while there is none
	Term     uint64
	Commit   uint64
	Applied  uint64
	Replicas []ReplicaStatus
	// Heartbeat is the shard's heartbeat timeout, or 0 if unknown.
	Heartbeat time.Duration
	// Retiring is set if it accepts no new mail and will be deleted when empty.
	Retiring bool
	// Stopped is the reason why this node's replica has stopped, or "" while it runs.
	Stopped string
	// OneZone is set if it accepts no new mail because no replica in another zone is keeping up.
	OneZone bool
}

// NewNodeStatus builds a member's status from its entry in the cluster map and its last report.
func NewNodeStatus(member control.Member, r Report, alive bool) NodeStatus {
	var leaderships, stopped []control.ShardID
	if alive { // other nodes have taken over a dead member's shards
		leaderships = r.LedShards()
		stopped = stoppedShards(r)
	}
	return NodeStatus{
		Name:             member.Name,
		Address:          member.Address,
		Alive:            alive,
		Boot:             r.Boot,
		Version:          cmp.Or(r.Version, member.Version),
		MaxFormatVersion: max(r.MaxFormatVersion, member.MaxFormatVersion),
		FreeBytes:        r.FreeBytes,
		LowOnDisk:        r.LowOnDisk,
		SlowDisk:         r.SlowDisk || r.SlowerThanPeers,
		LedShards:        leaderships,
		Stopped:          stopped,
		Draining:         r.Draining,
		Leaving:          member.Leaving,
		Witness:          member.Witness,
		StrandedMembers:  strandedMembers(r),
		SharedSettings:   r.SharedSettings,
	}
}

// stoppedShards returns the sorted IDs of the shards whose replicas the report shows as stopped.
func stoppedShards(r Report) (ids []control.ShardID) {
	for id, at := range r.Shards {
		if at.Stopped {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// strandedMembers returns the sorted names of the members that need entries that the reporting witness has
// discarded.
func strandedMembers(r Report) (names []string) {
	for _, at := range r.Shards {
		for _, id := range at.StrandedVoters {
			if name := control.NameOf(id); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// ShardObservation is the raw state of a shard, taken from the local replica or else from the leader's report.
type ShardObservation struct {
	Leader                string
	Term, Commit, Applied uint64
	Heartbeat             time.Duration
	Voters, Nonvoters     []string // Raft IDs
	// Contacts returns when a replica last responded to this node as the leader. It may be nil.
	Contacts func(id string) time.Time
	// Stopped is the reason why the local replica has stopped, or "".
	Stopped string
	// AppliedOn returns the applied index on the named node.
	AppliedOn func(name string) uint64
	// OneZone has the same meaning as Shard.OneZone.
	OneZone bool
}

// ObservationFromReport builds a ShardObservation from the report of the shard's leader.
func ObservationFromReport(leader string, replica ReplicaReport) ShardObservation {
	s := ShardObservation{
		Leader: leader, Term: replica.Term, Commit: replica.Commit, Applied: replica.Applied, Heartbeat: time.Duration(replica.HeartbeatMS) * time.Millisecond,
	}
	if replica.Leadership != nil {
		s.Voters = replica.Leadership.Voters
		s.Nonvoters = replica.Leadership.Nonvoters
	}
	return s
}

// NewShardStatus builds a shard's status from its entry in the cluster map and its observed state.
func NewShardStatus(id control.ShardID, s control.Shard, observed ShardObservation) ShardStatus {
	status := ShardStatus{
		ID: id, Leader: observed.Leader, Term: observed.Term, Commit: observed.Commit, Applied: observed.Applied,
		Retiring: s.Retiring, Stopped: observed.Stopped, OneZone: observed.OneZone,
		Heartbeat: observed.Heartbeat,
	}
	for _, id := range slices.Concat(observed.Voters, observed.Nonvoters) {
		name, incarnation, _ := strings.Cut(id, "/")
		r := ReplicaStatus{Node: name, Incarnation: incarnation, Applied: observed.AppliedOn(name), Voter: slices.Contains(observed.Voters, id)}
		if observed.Contacts != nil {
			r.Contact = observed.Contacts(id)
		}
		status.Replicas = append(status.Replicas, r)
	}
	slices.SortFunc(status.Replicas, func(a, b ReplicaStatus) int { return strings.Compare(a.Node, b.Node) })
	return status
}
