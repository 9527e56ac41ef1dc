package cluster

import (
	"context"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
)

// methodPing is the RPC that fetches a member's status report. As with all RPCs between nodes, its name and
// JSON may change only with the cluster's format version.
const methodPing rpc.Method[pingRequest, pingResponse] = "cluster.ping"

// registerHandlers registers the RPC handlers of this package.
func (n *Node) registerHandlers() {
	methodPing.Handle(n, n.servePing)
	methodBootstrap.Handle(n, n.firstStart.agreement.Status)
	n.port.HandleIntroductions(n.receiveMap)
	methodMap.Handle(n, func(context.Context, struct{}) (control.Map, error) { return n.Map(), nil })
	methodCommand.Handle(n, func(ctx context.Context, o controller.Command) (struct{}, error) {
		if err := n.checkCommand(control.NameOf(wire.CallerID(ctx)), o); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, n.controller.ExecuteLocally(ctx, o)
	})
	methodContent.Handle(n, n.serveContent)
	methodStoredContent.Handle(n, func(_ context.Context, number uint64) (storedItem, error) { return n.readItem(number) })
	methodItemMetadata.Handle(n, n.serveItemMetadata)
	methodReleased.Handle(n, n.serveReleased)
	methodPromises.Handle(n, n.servePromises)
	controller.TransferRPC.Handle(n, n.leadershipBalancer.HandleTransfer)
	controller.TransferNoticeRPC.Handle(n, n.leadershipBalancer.HandleNotice)
	health.CompareRPC.Handle(n, n.comparer.Compare)
	health.DigestAtRPC.Handle(n, n.comparer.DigestAt)
	health.VerdictRPC.Handle(n, n.comparer.HandleVerdict)
}

// ownReport returns this node's status, which it sends in response to a ping.
func (n *Node) ownReport() health.Report {
	c := n.clusterMap.Current()
	r := health.Report{
		Boot:             n.boot,
		Incarnation:      n.identity.Incarnation(),
		Version:          n.o.Version,
		MaxFormatVersion: n.o.MaxFormatVersion,
		FreeBytes:        n.disk.FreeBytes(),
		SlowDisk:         n.disk.IsSlow(),
		LowOnDisk:        n.disk.IsLowOnSpace(),
		NearlyLowOnDisk:  n.nearlyLowOnDisk(),
		SyncMicros:       n.disk.SyncLatency().Microseconds(),
		SlowerThanPeers:  n.disk.IsSlowerThanPeers(),
		Draining:         n.leadershipBalancer.Draining(),
		AcceptsMail:      n.acceptsMail.Load(),
		Witness:          n.o.Witness,
		Keys:             n.ring().IDs(),
		MemoryKeys:       n.memoryOnlyKeys(),
		LacksKeys:        n.lacksKeysToLead(),
		KeyUse:           n.recentKeyUse(),
		SharedSettings:   n.sharedSettings(),
		MapVersion:       c.Version,
		Shards:           map[ShardID]health.ReplicaReport{},
	}
	for _, h := range localOf(n).replicas.All() {
		r.Shards[h.shard] = localOf(n).replicaReport(h, c)
	}
	for _, shard := range n.identity.Replicas() {
		if n.identity.Stage(shard) == identity.StageDamaged {
			r.Shards[shard] = health.ReplicaReport{Stopped: true, Lost: true}
		}
	}
	return r
}
