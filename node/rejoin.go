package node

import (
	"context"
	"slices"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/cluster/control"
	"quorumta/node/recovery"
	"quorumta/node/setup"
)

// wireImportRelay lets a member that is not running import its old mail through this node.
func (n *node) wireImportRelay() {
	mailimport.ServeRelay(n.cluster, func(member string) *api.Client {
		return n.admin.ClientFor(member, api.Permissions{Role: string(control.RoleAdmin)})
	})
}

// importRelayName returns setup.JoinServer.Relay. A witness may lack the keys and the permission for an import.
func (n *joinService) importRelayName() string {
	if n.startConfig.Cluster.Witness {
		return ""
	}
	return n.startConfig.Node
}

// CheckJoin implements setup.Membership.
func (r enrollMembership) CheckJoin(ctx context.Context, m setup.JoiningMember) error {
	return r.cluster.CheckJoin(ctx, toControlMember(m))
}

// FormerCluster implements setup.Membership.
func (r enrollMembership) FormerCluster() setup.FormerCluster {
	c, _ := recovery.ReadFormerCluster(r.startConfig.DataDir) // admits nobody on error, which the start has logged
	c.Members = slices.DeleteFunc(c.Members, func(x control.Member) bool { return r.cluster.HasSeenLeave(x.Name) })
	return c
}

// RestrictsWitnesses implements setup.Membership.
func (r enrollMembership) RestrictsWitnesses() bool { return r.cluster.Map().Encrypted() }
