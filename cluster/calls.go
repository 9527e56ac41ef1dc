package cluster

import (
	"context"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/digest"
	"quorumta/cluster/identity"
	"quorumta/cluster/internal/bootstrap"
	"quorumta/cluster/jsoncall"
	"quorumta/cluster/lead"
	"quorumta/cluster/peers"
	"quorumta/cluster/wire"
)

// methodPing is the RPC that fetches a member's status report. As with all RPCs between nodes, its name and
// JSON may change only with the cluster's format version.
const methodPing = "cluster.ping"

// callJSON calls an RPC method on a node, with a JSON request and response.
func (n *Node) callJSON(ctx context.Context, node, method string, request, resp any) error {
	return jsoncall.Call(n.Call).Do(ctx, node, method, request, resp)
}

// registerHandlers registers the RPC handlers of this package.
func (n *Node) registerHandlers() {
	n.Handle(methodPing, jsoncall.Handler(n.servePing))
	n.Handle(bootstrap.Method, jsoncall.Handler(n.first.agreement.Status))
	n.port.HandleIntroductions(n.receiveMap)
	n.Handle(methodMap, jsoncall.Handler(func(context.Context, struct{}) (control.Map, error) { return n.Map(), nil }))
	n.Handle(methodCommand, jsoncall.Handler(func(ctx context.Context, o controller.Order) (struct{}, error) {
		if err := n.checkOrder(control.NameOf(wire.CallerID(ctx)), o); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, n.controller.Here(ctx, o)
	}))
	n.Handle(methodContent, n.serveContent)
	n.Handle(methodStoredContent, jsoncall.Handler(func(_ context.Context, number uint64) (storedItem, error) { return n.readItem(number) }))
	n.Handle(methodItemMetadata, jsoncall.Handler(n.serveItemMetadata))
	n.Handle(methodReleased, jsoncall.Handler(n.serveReleased))
	n.Handle(methodStanding, jsoncall.Handler(n.serveStanding))
	n.Handle(methodPromises, jsoncall.Handler(n.servePromises))
	n.Handle(lead.MethodTransfer, jsoncall.Handler(n.leaderMover.Here))
	n.Handle(lead.MethodNotice, jsoncall.Handler(n.leaderMover.Notice))
	n.Handle(digest.MethodCompare, jsoncall.Handler(n.digests.Compare))
	n.Handle(digest.MethodAt, jsoncall.Handler(n.digests.At))
	n.Handle(digest.MethodVerdict, jsoncall.Handler(n.digests.Hear))
}

// report returns this node's status, which it sends in response to a ping.
func (n *Node) report() peers.Report {
	c := n.clusterMap.Now()
	r := peers.Report{
		Boot:        n.boot,
		Incarnation: n.identity.Incarnation(),
		Version:     n.o.Version,
		Level:       n.o.Level,
		Free:        n.disk.Free(),
		Slow:        n.disk.Slow(),
		Low:         n.disk.Low(),
		SyncMicros:  n.disk.Sync().Microseconds(),
		Slower:      n.disk.Slower(),
		Draining:    n.leaderMover.Draining(),
		Serves:      n.serves.Load(),
		Witness:     n.o.Witness,
		Keys:        n.ring().IDs(),
		MemoryKeys:  n.memoryOnlyKeys(),
		Keyless:     n.lacksKeysToLead(),
		KeyUse:      n.recentKeyUse(),
		Alike:       n.sharedSettings(),
		Map:         c.Version,
		Shards:      map[ShardID]peers.Replica{},
	}
	for _, h := range localOf(n).replicas.All() {
		r.Shards[h.shard] = localOf(n).replicaReport(h, c)
	}
	for _, shard := range n.identity.Replicas() {
		if n.identity.Stage(shard) == identity.Damaged {
			r.Shards[shard] = peers.Replica{Stopped: true, Lost: true}
		}
	}
	return r
}
