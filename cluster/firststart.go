package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/wire"
)

// FirstStart describes how a node with an empty data directory becomes a member.
//
// Such a node generates a new incarnation and has no replica until a cluster map lists that
// incarnation. A Raft ID therefore belongs to exactly one data directory, however often the same
// files are used to start a node (PROTOCOL 60).
type FirstStart struct {
	// Initial names the initial members of a new cluster, including this node. It is empty for
	// a node that joins a running cluster.
	Initial []string
	// Absent names the initial members that the others do not wait for.
	Absent []string
}

const (
	// joinInterval is the pause between two attempts to join a running cluster.
	joinInterval = 200 * time.Millisecond
	// waitLogInterval is how often an unchanged reason for waiting is logged again.
	waitLogInterval = 30 * time.Second
)

// ErrStarting is returned by StartupWaitReason until the node has found an obstacle.
var ErrStarting = errors.New("waiting to become a cluster member")

// firstStart is the state of a node that is not a member yet, or has not passed checkStartup.
type firstStart struct {
	agreement            *bootstrapAgreement
	waitReason           atomic.Pointer[error]            // nil once the node may accept mail
	lastUnrecognizedCall atomic.Pointer[unrecognizedCall] // the last call that recordUnrecognizedCall recorded
	addressesSet         chan struct{}                    // closed once the port has the addresses from the cluster map
	isJoining            bool                             // the node was not a member when it was opened
	neverRan             bool                             // the data directory has not been a member's before this run
}

// isNew reports whether the data directory has never belonged to a member.
func (n *Node) isNew() bool {
	return n.isUnconfirmedRestore() || (n.o.FirstStart != nil && !n.identity.Admitted() && len(n.identity.Replicas()) == 0)
}

// isUnconfirmedRestore reports whether the data directory was filled from a backup, and the other
// initial members have not agreed to start with it yet. Until then the node ignores all maps.
func (n *Node) isUnconfirmedRestore() bool {
	id, agreed := n.identity.RestoreState()
	return n.o.FirstStart != nil && id != "" && agreed == ""
}

// confirmRestore makes one attempt to start a restored directory together with the others.
func (n *Node) confirmRestore(ctx context.Context) error {
	agreed, err := n.firstStart.agreement.RunRound(ctx)
	if err != nil {
		return err
	}
	if id, _ := n.identity.RestoreState(); !agreed.Includes(id) {
		err = fmt.Errorf("the restored data in %s is out of date: the cluster has already started without it. "+
			"Run quorumta cluster rejoin to copy the data from the other members", n.o.Dir)
		n.shutDown(err)
		return err
	}
	m, err := n.storedMap()
	err = cmp.Or(err, n.identity.ConfirmRestores(agreed.List))
	if err != nil {
		return err
	}
	n.adoptMap(m)
	return nil
}

// prepareFirstStart sets up the bootstrap agreement, and marks a node that must wait as waiting. Open
// calls it after creating the map cache.
func (n *Node) prepareFirstStart() {
	o := bootstrapOptions{
		Self: n.selfMember, Addresses: n.o.Members, Replication: n.o.Replication, Shards: n.o.Shards,
		Restore: n.identity.RestoreState, Map: n.Map, Call: n.Call, CheckPeerVersion: n.checkPeerVersion,
	}
	n.firstStart.isJoining = n.isNew()
	n.firstStart.neverRan = !n.identity.Admitted()
	if n.firstStart.isJoining {
		o.Initial = n.o.FirstStart.Initial
		o.Absent = n.o.FirstStart.Absent
	}
	if n.firstStart.isJoining || n.needsStartupChecks() {
		n.firstStart.waitReason.Store(&ErrStarting)
	}
	n.firstStart.agreement = newBootstrapAgreement(o)
}

// initialMembers returns the members that this node may bootstrap a cluster with. There are none if the
// options list any other member, because that shows that the cluster exists and has grown.
func (n *Node) initialMembers() []string {
	for name := range n.o.Members {
		if !slices.Contains(n.o.FirstStart.Initial, name) {
			return nil
		}
	}
	return n.o.FirstStart.Initial
}

// StartupWaitReason returns what a starting node is waiting for, or nil once it is a member and has no reason to doubt
// that. The node accepts no mail until then. Once the node has stood down, it returns StandDownReason.
func (n *Node) StartupWaitReason() error {
	if err := n.StandDownReason(); err != nil {
		return err
	}
	if reason := n.firstStart.waitReason.Load(); reason != nil {
		return *reason
	}
	return nil
}

// becomeMember bootstraps a new cluster or joins the existing one. It returns when the node is a
// member or ctx is done.
func (n *Node) becomeMember(ctx context.Context) {
	if n.StartupWaitReason() == nil {
		return
	}
	if !n.firstStart.isJoining {
		n.checkStartup(ctx)
		return
	}
	start := time.Now()
	log := waitLog{log: n.o.Log}
	for {
		changed := n.clusterMap.Changed()
		m := n.Map()
		if m.IsCurrentIncarnation(n.identity.RaftID()) {
			n.firstStart.waitReason.Store(nil)
			if !slices.Contains(m.Control.InitialReplicas, n.identity.RaftID()) {
				n.o.Log.Info("joined the cluster with an empty data directory; replicas are copied from the other members",
					"incarnation", n.identity.Incarnation())
			}
			return
		}
		if err := n.tryBecomeMember(ctx, m, time.Since(start)); err != nil && ctx.Err() == nil {
			n.firstStart.waitReason.Store(&err)
			log.record(err, time.Since(start))
		}
		select {
		case <-changed:
		case <-time.After(joinInterval):
		case <-ctx.Done():
			return
		}
	}
}

// tryBecomeMember makes one attempt to get this node onto the cluster map, and returns what prevents that.
func (n *Node) tryBecomeMember(ctx context.Context, m control.Map, waited time.Duration) error {
	initial := n.initialMembers()
	switch {
	case n.isUnconfirmedRestore():
		return n.confirmRestore(ctx)
	case len(m.Members) > 0:
		return n.replaceIncarnation(ctx, m)
	case len(initial) == 0:
		return n.requestMap(ctx)
	case len(initial) == 1 && waited < startupListenPeriod:
		return nil
	case len(initial) == 1 && n.checkCallers() != nil:
		return n.checkCallers()
	}
	agreed, err := n.firstStart.agreement.RunRound(ctx)
	if err == nil {
		n.adoptMap(agreed.Map)
	}
	return err
}

// requestMap fetches the cluster map from any reachable member. If none provides it, the error says why.
func (n *Node) requestMap(ctx context.Context) error {
	var reasons []error
	for _, name := range n.peers.Names() {
		err := n.fetchMap(ctx, name)
		if len(n.Map().Members) > 0 {
			return nil
		}
		if errors.Is(err, wire.ErrNotMember) {
			reasons = append(reasons, bootstrapRejectedError(name))
		}
	}
	if len(reasons) > 0 {
		return errors.Join(reasons...)
	}
	return errors.New("this node is waiting for a member of the existing cluster to respond; check the network and the addresses in cluster.members. " +
		"This node expects an existing cluster: either it was set up to join one, or nodes were added to cluster.members after quorumta init")
}

// replaceIncarnation asks the control group to replace the member of this node's name with this
// incarnation. The replaced one is a placeholder from a join, or has lost its data.
func (n *Node) replaceIncarnation(ctx context.Context, m control.Map) error {
	if old, listed := m.Member(n.o.Name); !listed || old.Leaving {
		return fmt.Errorf("%s has been removed from the cluster: to add it again, run quorumta cluster rejoin with a join token (quorumta cluster token)", n.o.Name)
	}
	if n.Leader(0) == "" {
		return errors.New("this node has an empty data directory and is waiting for the existing cluster to admit it; a majority of the members must be running")
	}
	if err := n.Join(ctx, n.selfMember()); err != nil {
		return fmt.Errorf("waiting to join the existing cluster with an empty data directory: %w", err)
	}
	return n.fetchMap(ctx, n.Leader(0))
}

// waitLog logs the reason for waiting when it changes, and repeats it periodically.
type waitLog struct {
	log         *slog.Logger
	reason      string
	loggedAfter time.Duration
}

// record logs the reason, unless it is unchanged and was logged within waitLogInterval.
func (w *waitLog) record(reason error, waited time.Duration) {
	if reason.Error() == w.reason && waited-w.loggedAfter < waitLogInterval {
		return
	}
	w.reason = reason.Error()
	w.loggedAfter = waited
	level := slog.LevelInfo
	if waited >= waitLogInterval {
		level = slog.LevelWarn
	}
	w.log.Log(context.Background(), level, "not accepting mail yet", "reason", w.reason)
}
