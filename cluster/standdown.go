package cluster

import (
	"context"
	"fmt"
	"time"

	"quorumta/cluster/identity"
)

// A disaster recovery turns one member into a new cluster, and the others may return later. They keep calling that
// member, which rejects them with the proof that it was recovered from their cluster (PROTOCOL 76).

// askTimeout limits how long a starting node waits for its members' first responses. It leaves room for the rest of the
// startup check within two seconds.
const askTimeout = 1800 * time.Millisecond

// askMembers calls every other member once, so that a recovered one is noticed before this node handles mail. Later,
// the regular pings serve that purpose.
func (n *Node) askMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	select {
	case <-n.firstStart.addressesSet:
	case <-ctx.Done():
		return
	}
	var others []string
	for _, x := range n.Map().Members {
		if x.Name != n.o.Name {
			others = append(others, x.Name)
		}
	}
	methodPing.CallAll(ctx, n.Call, others, askTimeout, pingRequest{}) // the port passes any proof to handleRecovery
}

// handleRecovery implements wire.Options.OnRecovered. A witness cannot be recovered, and is not trusted to say so.
func (n *Node) handleRecovery(member string) {
	m := n.Map()
	x, listed := m.Member(member)
	if !listed || x.Witness || !m.IsCurrentIncarnation(n.identity.RaftID()) || !n.standDown(member) {
		return
	}
	if err := n.identity.MarkObsolete(identity.Obsolescence{Cause: identity.Superseded, By: member}); err != nil {
		n.o.Log.Error("cannot record that this node has stood down; do not restart it before it has rejoined", "dir", n.o.Dir, "err", err)
	}
}

// standDown closes the port and stops the replicas, but lets Run continue, so that the process can tell the operator
// what to do. It returns false if the node has already stopped.
func (n *Node) standDown(recovered string) bool {
	err := fmt.Errorf("%s has stood down, because quorumta recover has replaced its cluster with a new one on %s. "+
		"It accepts and delivers no mail, and keeps its data. Run quorumta cluster rejoin on %[1]s", n.o.Name, recovered)
	if !n.failures.storageErr.CompareAndSwap(nil, &err) {
		return false
	}
	n.failures.stoodDownErr.Store(&err)
	close(n.failures.stoodDown)
	n.o.Log.Error("this node has stood down", "err", err)
	n.failures.close()
	return true
}

// StandDownReason returns nil unless a recovery on another member has replaced this node's cluster. The node then
// takes no further part in that cluster, even after a restart, and must not handle mail on its own either.
func (n *Node) StandDownReason() error {
	if err := n.failures.stoodDownErr.Load(); err != nil {
		return *err
	}
	return nil
}

// StoodDown returns a channel that is closed once StandDownReason returns an error.
func (n *Node) StoodDown() <-chan struct{} { return n.failures.stoodDown }
