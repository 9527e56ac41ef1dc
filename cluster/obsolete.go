package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/internal/errutil"
)

// ErrObsolete is returned by Run when the node learns that its data directory must not be used again, and by
// Open from then on (PROTOCOL 65). The error also matches ErrRemoved or ErrClone.
var ErrObsolete = errors.New("the data directory is obsolete")

// stopAsObsolete shuts this node down, and records the reason so that it cannot start again. The data is kept.
func (n *Node) stopAsObsolete(cause identity.Cause, by string) {
	o := identity.Obsolescence{Cause: cause, By: by}
	n.shutDown(n.obsoleteError(o))
	if err := n.identity.MarkObsolete(o); err != nil {
		n.o.Log.Error("cannot record that the data directory is obsolete; do not start this node again", "dir", n.o.Dir, "err", err)
	}
}

// obsoleteError explains why this node must not run, and what the operator should do.
func (n *Node) obsoleteError(o identity.Obsolescence) error {
	const (
		salvage = "run quorumta queue import on the old directory, which may hold the only copy of some messages"
		rejoin  = "Run quorumta cluster rejoin, which also imports the mail in the old data"
	)
	kind := ErrClone
	name := n.o.Name
	dir := n.o.Dir
	var text string
	switch o.Cause {
	case identity.Removed:
		kind = ErrRemoved
		text = fmt.Sprintf("%s has left the cluster, and %s can be deleted", name, dir)
	case identity.Replaced:
		kind = ErrRemoved
		text = fmt.Sprintf("another node (ID %s) has joined as %s and replaced this node (ID %s). The data in %s is obsolete. "+
			"If the newer node is gone, run quorumta cluster rejoin. Otherwise %s",
			o.By, name, n.identity.Incarnation(), dir, salvage)
	case identity.Cloned:
		text = fmt.Sprintf("%s. The data in %s is obsolete: move it aside, and %s",
			cloneErrorText(o.By, name), dir, salvage)
	case identity.SecondCluster:
		text = fmt.Sprintf("%s bootstrapped a new cluster in the empty directory %s, but %s reported that the original cluster is still running. %s", name, dir, o.By, rejoin)
	case identity.RolledBack:
		text = fmt.Sprintf("%s was rolled back to a time when %s needed no other node for a quorum, but %s reported that the cluster has continued since. %s", dir, name, o.By, rejoin)
	default:
		text = fmt.Sprintf("a newer version has marked %s as obsolete (%s). %s", dir, o.Cause, rejoin)
	}
	return errutil.Mark(fmt.Errorf("%w: %s", kind, text), ErrObsolete)
}

// checkMap compares a map from another node with this node's history, and stops this node if the map shows that
// it is obsolete. It reports whether the map may be passed to adoptMap.
func (n *Node) checkMap(ctx context.Context, from string, m control.Map) (adoptable bool) {
	switch own := n.Map(); {
	case !own.IsCurrentIncarnation(n.identity.RaftID()):
		return true
	case !sameCluster(own, m):
		grown := slices.ContainsFunc(m.Members, func(x control.Member) bool { _, known := own.Member(x.Name); return !known })
		if grown && (len(own.Members) == 1 || !n.hasSeenMembershipChange()) {
			n.stopAsObsolete(identity.SecondCluster, from)
			return false
		}
	case n.mayBeSoleVoter(own.Control): // all maps originate here
		if n.isMissingFromHistory(ctx, m) {
			n.stopAsObsolete(identity.RolledBack, from)
		}
		return false
	}
	return true
}

// isMissingFromHistory reports whether a map of this cluster is missing from the history of this node, which is
// the only voter of the control group. It returns false if that is not known yet.
func (n *Node) isMissingFromHistory(ctx context.Context, m control.Map) bool {
	if n.isBeyondOwnLog(0, m.Version) {
		return true
	}
	// A node that has run since its rollback has a longer log, and may even have a higher map version.
	isUnknownTo := func(own control.Map) bool {
		return m.Version > own.Version || (len(m.Members) > 1 && len(own.Members) == 1 && !n.hasSeenMembershipChange())
	}
	if !isUnknownTo(n.Map()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	return n.Barrier(ctx, 0) == nil && isUnknownTo(n.controlMap()) // after a crash, the map may lag behind the log
}

// checkReport stops this node if a member has committed entries that this node, as a group's only voter, would
// have had to store.
func (n *Node) checkReport(name string, r health.Report) {
	for _, s := range n.Map().Groups() {
		if slices.Contains(s.Replicas, name+"/"+r.Incarnation) && n.isBeyondOwnLog(s.ID, r.Shards[s.ID].Commit) {
			n.stopAsObsolete(identity.RolledBack, name)
			return
		}
	}
}

// isBeyondOwnLog reports whether this node is the group's only voter and its log ends before the index. No such
// entry can have been committed, unless the log has lost entries.
func (n *Node) isBeyondOwnLog(shard ShardID, index uint64) bool {
	r, open := localOf(n).replicas.Get(shard)
	if !open {
		return false
	}
	s := r.Status()
	return index > s.LastIndex && n.isSoleVoter(shard, s)
}

// isSoleVoter reports whether the status shows this node as the group's only voter. A replica that is being
// rebuilt passes through old configurations, and does not count.
func (n *Node) isSoleVoter(shard ShardID, s group.Status) bool {
	self := raft.ServerID(n.identity.RaftID())
	return slices.Equal(s.Voters, []raft.ServerID{self}) && (s.Leader == "" || s.Leader == self) && n.identity.Stage(shard) != identity.StageBlank
}

// mayBeSoleVoter reports whether this node is the group's only voter. While the replica is starting, it relies on
// the cluster map.
func (n *Node) mayBeSoleVoter(s control.Shard) bool {
	r, open := localOf(n).replicas.Get(s.ID)
	if !open {
		return false
	}
	if status := r.Status(); len(status.Voters) > 0 || status.StopReason != "" {
		return n.isSoleVoter(s.ID, status)
	}
	return n.identity.Stage(s.ID) != identity.StageBlank && n.wasOnlyReplica(s)
}

// wasOnlyReplica reports whether this node is the group's only replica in the cluster map, or was at its creation.
func (n *Node) wasOnlyReplica(s control.Shard) bool {
	self := []string{n.identity.RaftID()}
	return slices.Equal(s.Replicas, self) || slices.Equal(s.InitialReplicas, self)
}

// hasSeenMembershipChange reports whether this node knows of any member other than the initial ones, past or
// present, or of any departure.
func (n *Node) hasSeenMembershipChange() bool {
	return n.clusterMap.MembershipChanged() || len(n.identity.Departures()) > 0
}
