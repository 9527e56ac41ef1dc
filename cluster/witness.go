package cluster

import (
	"errors"

	"github.com/hashicorp/raft"
)

const (
	// witnessSnapshotBytes limits how much a shard's log grows on a witness before it is compacted.
	witnessSnapshotBytes = 8 << 20
	// witnessMaxFreeDisk caps the minimum free space on a witness, which needs less than other members.
	witnessMaxFreeDisk = 256 << 20
)

// errInitialWitness rejects a witness as an initial member, because the other members would not know that it
// is a witness.
var errInitialWitness = errors.New("a witness cannot be an initial member: bootstrap the cluster without it, then run quorumta init --join HOST:PORT --token TOKEN --witness")

// selfIsWitness reports whether this node is a witness for the shard. The control group is small, so every
// node applies it.
func (n *Node) selfIsWitness(shard ShardID) bool { return n.o.Witness && shard != 0 }

// isWitness reports whether the named member is a witness for the shard.
func (n *Node) isWitness(shard ShardID, name string) bool {
	return shard != 0 && n.clusterMap.Now().Witness(name)
}

// appliedBy returns the applied index that another replica of the shard last reported.
func (n *Node) appliedBy(id raft.ServerID, shard ShardID) (index uint64, known bool) {
	name := nameOf(id)
	o, _ := n.peers.Get(name)
	at, has := o.Report.Shards[shard]
	if !has || string(id) != name+"/"+o.Report.Incarnation {
		return 0, false
	}
	return at.Applied, true
}
