package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"quorumta/cluster/controller"
	"quorumta/cluster/wire"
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

// ErrRestricted means that a witness may not do something because encryption is on.
var ErrRestricted = errors.New("with encryption on, a witness has no access to mail, secrets or administration; use a full node")

// witnessMethods lists the only RPCs that a restricted witness may call (PROTOCOL 68). None of them returns mail or
// secrets, and checkCommand limits methodCommand.
var witnessMethods = []string{
	// Membership and Raft.
	string(methodPing), string(methodBootstrap), wire.IntroduceMethod, string(methodMap), string(methodCommand),
	string(methodReleased), string(methodPromises), "cluster.replica",
	// Comparing clocks.
	"queue.clock",
	// Renewing its own certificate, and naming a member that can admit a node.
	"authority.certify", "authority.has_key",
	// Handing over the rate limit counters that it owns.
	"counters.hand",
	// The members' health, for cluster status and cluster wait.
	"admin.own", "configuration.version",
}

// Restricted reports whether this node is a witness in a cluster with encryption.
func (n *Node) Restricted() bool { return n.o.Witness && n.clusterMap.Current().Encrypted() }

// checkCall returns ErrRestricted or ErrTooOld if the named member may not call an RPC method on another node.
func (n *Node) checkCall(member, method string) error {
	if n.clusterMap.Current().Restricted(member) && !slices.Contains(witnessMethods, method) {
		return fmt.Errorf("%s: %w", member, ErrRestricted)
	}
	if method == string(methodPing) {
		return nil // it may report that the member has been upgraded
	}
	return n.checkPeer(member)
}

// checkCommand returns ErrRestricted if the named member may not send the command. A restricted witness may only
// update its own entry in the cluster map, and reserve itself for a restart.
func (n *Node) checkCommand(member string, command controller.Command) error {
	own := (command.Action == controller.ActionAnnounce || command.Action == controller.ActionJoin) && command.Member.Name == member
	if n.clusterMap.Current().Restricted(member) && !own && !reservesOnly(command, member) {
		return fmt.Errorf("%s: %w", member, ErrRestricted)
	}
	return nil
}

// neverLeads reports whether the named member would hand over the group's leadership at once.
func (n *Node) neverLeads(shard ShardID, name string) bool {
	return n.isWitness(shard, name) || n.clusterMap.Current().Restricted(name)
}

// selfIsWitness reports whether this node is a witness for the shard. The control group is small, so every
// node applies it.
func (n *Node) selfIsWitness(shard ShardID) bool { return n.o.Witness && shard != 0 }

// isWitness reports whether the named member is a witness for the shard.
func (n *Node) isWitness(shard ShardID, name string) bool {
	return shard != 0 && n.clusterMap.Current().Witness(name)
}

// appliedIndexOf returns the applied index that another replica of the shard last reported.
func (n *Node) appliedIndexOf(id raft.ServerID, shard ShardID) (index uint64, known bool) {
	name := nodeNameOf(id)
	o, _ := n.peers.Get(name)
	at, has := o.Report.Shards[shard]
	if !has || string(id) != name+"/"+o.Report.Incarnation {
		return 0, false
	}
	return at.Applied, true
}
