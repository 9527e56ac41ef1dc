package node

import (
	"context"
	"slices"

	"quorumta/admin"
	"quorumta/admin/audit"
	"quorumta/security/credential"
)

// wireAppCredentials creates the store of the applications' credentials.
func (n *node) wireAppCredentials() {
	n.appCredentials = credential.New(n.cluster, credential.Options{
		Entries: n.queue.Entries(), Now: n.queue.Now, FormatVersion: n.view.formatVersion,
		HasEntry: func(application string) bool {
			return n.runningConfig.Load().ApplicationSet().ByName(application) != nil
		},
		Peers: n.view.fullPeers, Call: n.cluster.Call, IsCoordinator: n.view.leadsFirstShard,
		OnRevoked: func(ctx context.Context, ref credential.Ref, reason string, err error) {
			record := audit.Record{
				By: audit.SystemActor, Action: admin.RevokeCredentialCommand, Arguments: "application " + ref.Application, Reason: reason,
				Affected: []string{ref.ID}, Count: 1, Applications: []string{ref.Application},
			}
			if err != nil {
				record.Error = err.Error()
				record.OutcomeUnknown = true
			}
			n.records.Audit.Add(ctx, record)
		},
		Log: n.log,
	})
}

// fullPeers returns the other members that respond, without the witnesses, and whether all of them do.
func (n *clusterView) fullPeers() (responsive []string, complete bool) {
	complete = true
	for _, member := range n.cluster.Nodes() {
		switch {
		case member.Witness || member.Name == n.cluster.Name():
		case member.Alive:
			responsive = append(responsive, member.Name)
		default:
			complete = false
		}
	}
	return responsive, complete
}

// leadsFirstShard reports whether this node leads the shard with the lowest number.
func (n *clusterView) leadsFirstShard() bool {
	shards := n.cluster.Shards()
	if len(shards) == 0 {
		return false
	}
	_, isLeader := n.cluster.Term(slices.Min(shards))
	return isLeader
}
