package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/peers"
	"quorumta/cluster/wire"
	"quorumta/internal/system/rpc"
)

// Nodes normally fetch a newer map from a member that reports one. A node that was down while the
// membership changed may not know any member that is still running, so members also push their map
// to nodes that reject them or stay behind (PROTOCOL 62).

const (
	methodMap rpc.Method[struct{}, control.Map] = "cluster.map"
	// mapTimeout limits fetching or pushing a map.
	mapTimeout = time.Second
	// pushDelay is how long other members get to fetch a new map before it is pushed to them.
	pushDelay = 2 * time.Second
	// propagationTimeout limits the wait of ConfirmMap, and propagationPoll separates its checks of a member.
	propagationTimeout = 3 * time.Second
	propagationPoll    = 20 * time.Millisecond
)

// handleReport is called with each member's response to a ping.
func (n *Node) handleReport(ctx context.Context, name string, r peers.Report) {
	n.syncMap(ctx, name, r)
	n.checkReport(name, r)
}

// syncMap exchanges cluster maps with a member that has responded to a ping, if their versions differ.
func (n *Node) syncMap(ctx context.Context, name string, r peers.Report) {
	switch c := n.clusterMap.Current(); {
	case r.Map > c.Version:
		if err := n.fetchMap(ctx, name); err != nil {
			n.o.Log.Info("cannot fetch a newer cluster map", "from", name, "err", err)
		}
	case r.Map < c.Version && (r.Map == 0 || time.Since(c.received) > pushDelay):
		n.pushMap(ctx, name)
	}
}

// ConfirmMap waits briefly until every member's cluster map is at least as new as this node's. It returns the sorted
// names of the members that are down or have not confirmed in time. They get the map when they catch up.
func (n *Node) ConfirmMap(ctx context.Context) (unconfirmed []string) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	version := n.Map().Version
	members := n.Nodes()
	confirmed := make([]bool, len(members))
	var polls sync.WaitGroup
	for i, member := range members {
		polls.Go(func() { confirmed[i] = member.Alive && n.awaitMapVersion(ctx, member.Name, version) })
	}
	polls.Wait()
	for i, member := range members {
		if !confirmed[i] {
			unconfirmed = append(unconfirmed, member.Name)
		}
	}
	return unconfirmed
}

// awaitMapVersion polls a member until its map has at least the given version. It returns false if ctx is done first.
func (n *Node) awaitMapVersion(ctx context.Context, name string, minimum uint64) bool {
	for {
		r, err := methodPing.Call(ctx, n.Call, name, pingRequest{})
		if err == nil && r.Map >= minimum {
			return true
		}
		select {
		case <-time.After(propagationPoll):
		case <-ctx.Done():
			return false
		}
	}
}

// fetchMap requests a member's map and adopts it if it is newer.
func (n *Node) fetchMap(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	m, err := methodMap.Call(ctx, n.Call, name, struct{}{})
	if err != nil {
		return err
	}
	if m.Version > 0 && n.checkMap(ctx, name, m) && n.trustsMapOf(name) {
		n.adopt(m)
	}
	return nil
}

// pushMap sends this node's map to another member, which decides whether to trust it.
func (n *Node) pushMap(ctx context.Context, name string) {
	m := n.Map()
	if m.Version == 0 || !m.Current(n.identity.RaftID()) || n.identity.Stage(0) == identity.Diverged {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	if _, err := wire.IntroduceRPC.Call(ctx, n.Call, name, m.Encode()); err != nil {
		n.o.Log.Debug("cannot push the cluster map", "to", name, "err", err)
	}
}

// receiveMap handles a pushed map. The sender has a node certificate of the cluster's CA, but need not
// be a member on this node's map.
func (n *Node) receiveMap(from control.Certificate, member bool, text []byte) error {
	m, err := control.DecodeMap(text)
	if err != nil {
		return err
	}
	own := n.Map()
	if !member && (!m.Admits(from) || !own.MayHaveJoinedLater(from) || n.identity.HasLeft(from.Name+"/"+from.Incarnation)) {
		return errors.New("the membership update was rejected because the sender's certificate belongs to a former member")
	}
	if n.checkMap(context.Background(), from.Name, m) && n.trustsMapOf(from.Name) {
		n.adopt(m)
	}
	return nil
}

// trustsMapOf reports whether this node takes a map from another. After a rollback, a node that was left behind
// has a map with a higher version than the real one (PROTOCOL 63). So a node that knows the control group's
// leader follows only that leader, and no node follows one whose replica of that group has diverged.
func (n *Node) trustsMapOf(name string) bool {
	if leader := n.Leader(0); leader != "" {
		return leader == name
	}
	o, _ := n.peers.Get(name)
	at := o.Report.Shards[0]
	return !at.Stopped || at.Lost || at.Poison != 0
}

// adopt makes another node's map this node's, unless it is older or belongs to a cluster that was
// bootstrapped separately from the same files.
func (n *Node) adopt(m control.Map) {
	own := n.Map()
	if n.isUnconfirmedRestore() {
		return
	}
	switch {
	case own.Current(n.identity.RaftID()) && !sameCluster(own, m):
		n.o.Log.Error("ignoring the map of a second cluster that was bootstrapped from the same files; stop one of the two clusters",
			"initial_members", m.Control.Founders)
	case m.Version == 0:
		n.clusterMap.Begin(m)
	default:
		n.clusterMap.Offer(m)
	}
}

// sameCluster reports whether two maps descend from the same first map.
func sameCluster(a, b control.Map) bool { return slices.Equal(a.Control.Founders, b.Control.Founders) }
