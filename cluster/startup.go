package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/control"
	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
)

// A member can be in three situations in which it has a quorum, but must not accept mail yet. Another member may have
// been recovered while it was down (PROTOCOL 76). If it needs no other node's vote, it may have been rolled back, and
// its cluster may have grown since (PROTOCOL 65). If it has a new address, the other members must learn that before
// the next one moves (PROTOCOL 64).

const (
	// startupListenPeriod is how long a node that needs no other vote waits at startup. If its cluster has other
	// members, they call it twice within this time.
	startupListenPeriod = 1100 * time.Millisecond
	// callerTimeout is how long after its last call an unrecognized caller still delays the startup.
	callerTimeout = 3 * time.Second
	// moveTimeout limits how long a node with a new address waits for the other members.
	moveTimeout = 2500 * time.Millisecond
	// soleElectionTimeout limits the wait for a group's only voter to elect itself and apply its log.
	soleElectionTimeout = 10 * time.Second
	// startupPollInterval is how often a starting member checks whether it may accept mail.
	startupPollInterval = 20 * time.Millisecond
)

// unrecognizedCall is a sign that this node belongs to a cluster with members that it does not know.
type unrecognizedCall struct {
	address string
	at      time.Time
}

// isRecent reports whether there has been a call within callerTimeout.
func (c *unrecognizedCall) isRecent() bool { return c != nil && time.Since(c.at) <= callerTimeout }

// needsStartupChecks reports whether a node that is already a member must pass checkStartup.
func (n *Node) needsStartupChecks() bool {
	m := n.Map()
	return n.o.Listen != "" && !n.identity.IsNew() && m.IsCurrentIncarnation(n.identity.RaftID()) &&
		(len(m.Members) > 1 || n.hasMoved() || slices.ContainsFunc(m.Groups(), n.wasOnlyReplica))
}

// isCheckingStartup reports whether the node is a member that has yet to pass checkStartup.
func (n *Node) isCheckingStartup() bool {
	return !n.firstStart.isJoining && n.StartupWaitReason() != nil
}

// checkStartup keeps a member from accepting and delivering mail until startupObstacle finds nothing, or ctx is done.
func (n *Node) checkStartup(ctx context.Context) {
	start := time.Now()
	moved := n.hasMoved()
	log := waitLog{log: n.o.Log}
	var queries sync.WaitGroup
	queries.Go(func() { n.askMembers(ctx) })
	queries.Go(func() { n.queryUnknownSeeds(ctx) })
	queries.Wait()
	for {
		err := n.startupObstacle(time.Since(start), moved)
		if err == nil {
			n.firstStart.waitReason.Store(nil)
			return
		}
		n.firstStart.waitReason.Store(&err)
		if err != ErrStarting && n.failure() == nil {
			log.record(err, time.Since(start))
		}
		select {
		case <-time.After(startupPollInterval):
		case <-ctx.Done():
			if failure := n.failure(); failure != nil {
				n.firstStart.waitReason.Store(&failure)
			}
			return
		}
	}
}

// startupObstacle returns why this member must not accept mail yet, or nil. waited is the time since it started, and
// moved means that its address has changed.
func (n *Node) startupObstacle(waited time.Duration, moved bool) error {
	if err := n.failure(); err != nil {
		return err
	}
	if slices.ContainsFunc(n.Map().Groups(), n.mayBeSoleVoter) {
		if err := n.checkCallers(); err != nil {
			return err
		}
		if waited < startupListenPeriod {
			return ErrStarting
		}
	}
	if moved && waited < moveTimeout && slices.ContainsFunc(n.Map().Members, n.mayLackAddress) {
		return ErrStarting
	}
	return nil
}

// mayLackAddress reports whether another member may not know this node's new address.
func (n *Node) mayLackAddress(x control.Member) bool {
	return x.Name != n.o.Name && !n.addresses.KnowsNewAddress(x.RaftID()) && (n.hasMoved() || !n.isResponsive(x.Name))
}

// hasMoved reports whether the cluster map has another address for this node than its options.
func (n *Node) hasMoved() bool {
	x, listed := n.Map().Member(n.o.Name)
	return listed && x.Address != n.o.Members[n.o.Name]
}

// recordUnrecognizedCall records a call that suggests that this node would start a second cluster.
func (n *Node) recordUnrecognizedCall(c wire.UnrecognizedCall) {
	m := n.Map()
	caller := c.Certificate
	if n.StartupWaitReason() == nil || caller.IsAdministrator {
		return
	}
	var isRelevant bool
	switch {
	case c.SameCluster:
		isRelevant = !n.identity.HasLeft(caller.Name+"/"+caller.Incarnation) && (caller.Incarnation == "" || m.MayHaveJoinedLater(caller))
	case len(m.Members) > 1 || n.identity.Recovered(): // recover starts a second cluster on purpose
	default:
		// A failed handshake may be due to a CA rotation that this node has lost. Another cluster's ID matters
		// only until this node has run once.
		isRelevant = caller.Name == "" || n.firstStart.neverRan
	}
	if !isRelevant {
		return
	}
	call := &unrecognizedCall{address: c.Address, at: time.Now()}
	if last := n.firstStart.lastUnrecognizedCall.Load(); last.isRecent() {
		call.address = last.address // keeps the logged reason the same
	}
	n.firstStart.lastUnrecognizedCall.Store(call)
}

// checkCallers returns an error if recordUnrecognizedCall has recorded a call within callerTimeout.
func (n *Node) checkCallers() error {
	last := n.firstStart.lastUnrecognizedCall.Load()
	if !last.isRecent() {
		return nil
	}
	return errutil.Mark(fmt.Errorf("an unknown node (%s) is calling %s as a member of its cluster, so this node may be starting a second cluster. "+
		"If that cluster is in use, run quorumta cluster rejoin on this node. Otherwise, stop the other node", last.address, n.o.Name), ErrStarting)
}

// queryUnknownSeeds checks the maps of the configured members that this node's map lacks, if this node is the
// only voter of the control group. They may not know its address. It uses a port of its own, which does not
// listen, so that these nodes are not accepted as members.
func (n *Node) queryUnknownSeeds(ctx context.Context) {
	m := n.Map()
	seeds := map[string]string{}
	for name, address := range n.o.Members {
		departed := slices.ContainsFunc(n.identity.Departures(), func(id string) bool { return control.NameOf(id) == name })
		if _, known := m.Member(name); !known && !departed {
			seeds[name] = address
		}
	}
	if len(seeds) == 0 || !n.mayBeSoleVoter(m.Control) {
		return
	}
	port, err := wire.New(wire.Options{
		Self: n.identity.RaftID(), Cluster: n.identity.Cluster(), Members: seeds, TLS: n.o.TLS, Authorities: n.Authorities,
		OnRejected: n.handleRejection, Network: n.o.Network, Log: n.o.Log, Meter: noop.Meter{},
	})
	if err != nil {
		n.o.Log.Warn("cannot query the nodes in cluster.members", "err", err)
		return
	}
	query, cancel := context.WithTimeout(ctx, startupListenPeriod)
	defer cancel()
	var calls sync.WaitGroup
	calls.Go(func() { _ = port.Run(query) }) // only closes the connections
	for name := range seeds {
		calls.Go(func() {
			if remoteMap, err := methodMap.Call(query, port.Call, name, struct{}{}); err == nil && remoteMap.Version > 0 {
				n.awaitControlLeadership(ctx)
				n.checkMap(ctx, name, remoteMap)
			}
		})
	}
	calls.Wait()
}

// awaitControlLeadership waits until this node leads the control group, for at most soleElectionTimeout.
func (n *Node) awaitControlLeadership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, soleElectionTimeout)
	defer cancel()
	for {
		if r, open := localOf(n).replicas.Get(0); open && r.Status().IsLeader {
			return
		}
		select {
		case <-time.After(startupPollInterval):
		case <-ctx.Done():
			return
		}
	}
}
