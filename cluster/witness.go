package cluster

import (
	"errors"

	"github.com/hashicorp/raft"
)

const (
	// witnessSnapshot is by how much the log of a shard grows on a witness before it is cut,
	// bytes.
	witnessSnapshot = 8 << 20
	// witnessFloor is how much free disk a witness wants at most: other members say what
	// they want, and have more.
	witnessFloor = 256 << 20
)

// errFounder: a witness cannot be one of those who found a cluster, as the others would not
// know what it is.
var errFounder = errors.New("a witness cannot be an initial member: bootstrap the cluster without it, then run quorumta init --join HOST:PORT --token TOKEN --witness")

// bears reports whether this node is a witness of the shard. The control group is folded
// everywhere: it is small.
func (n *Node) bears(shard ShardID) bool { return n.o.Witness && shard != 0 }

// marks reports whether the member is a witness of the shard.
func (n *Node) marks(shard ShardID, name string) bool {
	return shard != 0 && n.atlas.Now().Witness(name)
}

// appliedBy is what another replica of the shard has last said that it applied.
func (n *Node) appliedBy(id raft.ServerID, shard ShardID) (index uint64, known bool) {
	name := nameOf(id)
	o, _ := n.peers.Get(name)
	at, has := o.Report.Shards[shard]
	if !has || string(id) != name+"/"+o.Report.Incarnation {
		return 0, false
	}
	return at.Applied, true
}
