package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/internal/rpc"
)

// joinCheckTimeout is how long CheckJoin waits for the other members.
const joinCheckTimeout = time.Second

// CheckJoin returns an error if Join would reject x even after its current incarnation has stopped, or if a group has no
// quorum without that incarnation (PROTOCOL 77). It changes nothing.
func (n *Node) CheckJoin(ctx context.Context, x control.Member) error {
	if err := cmp.Or(n.failure(), n.StartupWaitReason(), n.checkPeerVersion(x.Name, x.MaxFormatVersion)); err != nil {
		return err
	}
	reports := n.confirmedReports(ctx)
	m := n.Map()
	runsElsewhere := func(name string) bool {
		old, _ := m.Member(name)
		_, responds := reports[name]
		return responds && old.Address != x.Address
	}
	if _, err := m.Join(x, runsElsewhere); err != nil {
		return err
	}
	delete(reports, x.Name)
	for _, s := range append(n.Status(), n.ControlStatus()) {
		if s.Leader == "" || !hasWorkingQuorum(s, reports) {
			return fmt.Errorf("the other nodes have no quorum without %s (shard %d); start those that are down, and wait until they have caught up. "+
				"If most nodes are permanently lost or were rolled back, run quorumta recover on one survivor first", x.Name, s.ID)
		}
	}
	return nil
}

// confirmedReports returns the latest reports of this node and of the members that respond now, by name. A report alone
// may come from a member that has just died.
func (n *Node) confirmedReports(ctx context.Context) map[string]health.Report {
	reports := map[string]health.Report{n.o.Name: n.ownReport()}
	for name := range rpc.Responses(methodMap.CallAll(ctx, n.Call, n.LivePeers(), joinCheckTimeout, struct{}{})) {
		peer, _ := n.peers.Get(name)
		reports[name] = peer.Report
	}
	return reports
}

// hasWorkingQuorum reports whether the reports show a majority of the group's voters with a running replica.
func hasWorkingQuorum(s health.ShardStatus, reports map[string]health.Report) bool {
	voters := 0
	working := 0
	for _, replica := range s.Replicas {
		if !replica.Voter {
			continue
		}
		voters++
		r := reports[replica.Node]
		at, hasReplica := r.Shards[s.ID]
		if hasReplica && r.Incarnation == replica.Incarnation && !r.Draining && !at.Stopped && !at.Blank {
			working++
		}
	}
	return 2*working > voters
}

// HasSeenLeave reports whether this node has seen a member with this name leave the cluster map.
func (n *Node) HasSeenLeave(name string) bool {
	return slices.ContainsFunc(n.identity.Departures(), func(id string) bool { return control.NameOf(id) == name })
}
