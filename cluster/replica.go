package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
)

// replica is this node's open replica of a shard.
type replica struct {
	*group.Group
	shard         ShardID
	machine       Machine // nil on a witness
	sealedVersion uint64  // the version of the cluster map that sealed the shard, or 0
}

var _ controller.Replica = (*replica)(nil)

// Shard implements controller.ReplicaRunner and controller.Replica.
func (r *replica) Shard() uint16 { return r.shard }

// SealedVersion implements controller.Replica.
func (r *replica) SealedVersion() uint64 { return r.sealedVersion }

// StopReason implements controller.Replica.
func (r *replica) StopReason() (poison uint64, reason error) { return r.Status().PoisonIndex, r.Err() }

// openGroup opens a replica that the cluster map assigns to this node.
func (n *local) openGroup(s control.Shard) error {
	spec, err := n.prepareGroup(s)
	if err != nil {
		return err
	}
	return n.addReplica(spec, s.SealedVersion)
}

// prepareGroup opens a replica's stores. If this node is one of the shard's initial members and has not done
// so yet, it also writes the initial Raft configuration.
func (n *local) prepareGroup(s control.Shard) (spec group.Options, err error) {
	stage, err := n.recordStage(s)
	if err != nil {
		return spec, err
	}
	spec, err = n.openStores(s.ID)
	if errors.Is(err, store.ErrDamaged) && stage == identity.StagePresent {
		n.o.Log.Error("a replica is damaged; rebuilding it from the other replicas", "shard", s.ID, "err", err)
		return spec, errors.Join(err, n.identity.SetStage(identity.StageDamaged, s.ID))
	}
	if err != nil {
		return spec, fmt.Errorf("shard %d failed to start: %w", s.ID, err)
	}
	if stage != identity.StageBootstrapping {
		return spec, nil
	}
	var servers []raft.Server
	for _, id := range s.InitialReplicas {
		servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	if err := group.Bootstrap(spec, servers); err != nil {
		return spec, err
	}
	return spec, n.identity.SetStage(identity.StagePresent, s.ID)
}

// addReplica creates a Raft group on open stores and adds it to the node. sealed is the version of the cluster
// map that sealed the shard, or 0. A shard that is reopened keeps its machine.
func (n *local) addReplica(spec group.Options, sealed uint64) error {
	machine := n.machines[spec.Shard]
	if machine == nil {
		if spec.Shard == 0 {
			machine = &controlMachine{node: n.Node}
		} else if !n.selfIsWitness(spec.Shard) { // a witness applies nothing
			machine = n.newMachine(spec.Shard)
		}
	}
	if machine != nil {
		n.machines[spec.Shard] = machine
		spec.Machine = machine
	}
	g, err := group.New(spec)
	if err != nil {
		return fmt.Errorf("cannot create the metrics of shard %d: %w", spec.Shard, err)
	}
	switch n.identity.Stage(spec.Shard) {
	case identity.StageDiverged:
		g.Stop(asDiverged(health.ErrDiverged))
	case identity.StageDamaged:
		g.Stop(store.ErrDamaged)
	}
	n.replicas.Add(&replica{g, spec.Shard, machine, sealed})
	return nil
}

// asDiverged returns an error with the text of why that matches group.ErrDiverged.
func asDiverged(reason error) error { return errutil.Mark(reason, group.ErrDiverged) }

// recordDisqualified durably records that a replica must not start again. One that has diverged keeps its data
// for the operator, and one that was only rolled back is rebuilt.
func (n *Node) recordDisqualified(shard ShardID, reason error) {
	stage := identity.StageDamaged
	if errors.Is(reason, group.ErrDiverged) {
		stage = identity.StageDiverged
	}
	if err := n.identity.SetStage(stage, shard); err != nil {
		n.fatal(fmt.Errorf("cannot mark this node's replica of shard %d as inconsistent on disk: %w", shard, err))
	}
}

// localReplicas adapts this node to controller.ReplicaHost.
type localReplicas struct{ node *Node }

// Replicas implements controller.ReplicaHost.
func (l localReplicas) Replicas() (all []controller.Replica) {
	for _, r := range localOf(l.node).replicas.All() {
		all = append(all, r)
	}
	return all
}

// Open implements controller.ReplicaHost.
func (l localReplicas) Open(s control.Shard) error { return localOf(l.node).openGroup(s) }

// Close implements controller.ReplicaHost. It closes this node's replica of the shard, and reports whether it was open.
func (l localReplicas) Close(shard uint16) bool {
	_, open := localOf(l.node).replicas.Remove(shard)
	return open
}

// Drop implements controller.ReplicaHost.
func (l localReplicas) Drop(shard uint16) error {
	if machine := l.node.machines[shard]; machine != nil {
		machine.Close()
	}
	delete(l.node.machines, shard)
	return localOf(l.node).store.Drop(shard)
}

// newReplicaManager creates the manager that opens, closes and deletes replicas while the node runs.
func (n *Node) newReplicaManager() *controller.Reconciler {
	return controller.NewReconciler(controller.ReconcilerOptions{
		Self: n.identity.RaftID(), Identity: n.identity, Host: localReplicas{n}, IsReleased: n.isReleased, Log: n.o.Log,
		SetAside: func(shard uint16, now time.Time) (string, error) { return localOf(n).store.SetAside(shard, now) },
	})
}

// openStores opens a shard's log, state, snapshots and high-water mark, and returns the options for its group.
func (n *local) openStores(shard ShardID) (spec group.Options, err error) {
	spec = group.Options{
		Shard:                shard,
		Self:                 raft.ServerID(n.identity.RaftID()),
		Flush:                n.store.FlushState,
		StoreErr:             n.failure,
		IsJoining:            func() bool { return n.identity.Stage(shard) == identity.StageBlank },
		OnJoined:             func() error { return n.identity.SetStage(identity.StagePresent, shard) },
		OnDisqualified:       func(reason error) { n.recordDisqualified(shard, reason) },
		IsAssigned:           func(id raft.ServerID) bool { return n.isAssigned(shard, id) },
		Connect:              func(lost func(string)) *wire.Layer { return n.port.Open(shard, lost) },
		Peers:                groupPeers{n.Node},
		Promises:             groupPeers{n.Node}.promises(shard),
		HeartbeatTimeout:     n.o.HeartbeatTimeout,
		MaxHeartbeatTimeout:  n.o.maxHeartbeatTimeout,
		TrailingBytes:        n.o.TrailingBytes,
		SnapshotBytes:        n.o.SnapshotBytes,
		MajorityHasSlowDisks: n.majorityHasSlowDisks,
		PeerApplied:          func(peer raft.ServerID) (uint64, bool) { return n.appliedIndexOf(peer, shard) },
		Passive:              func() bool { return n.leadershipBalancer.Draining() || n.ineligibleToLead() || n.isCordoned() },
		Restricted:           n.Restricted,
		LowOnDisk:            n.lowOnDisk,
		RejectAppends:        func() bool { return n.pausedForSpace(shard) },
		ShouldSkip:           func(index uint64) bool { return n.clusterMap.Current().Skipped(shard, index) },
		SavePoison:           group.NewPoisonSaver(n.o.FS, n.o.FS.PathJoin(n.o.Dir, "poison")),
		Log:                  n.o.Log,
		Meter:                n.o.Meter,
		Tracer:               n.o.Tracer,
	}
	spec.Entries, err = n.store.Log(shard)
	if err != nil {
		return spec, err
	}
	spec.State, err = n.store.State(shard, n.identity.Cluster())
	if err != nil {
		return spec, err
	}
	spec.Snapshots, err = n.store.Snapshots(shard, spec.State)
	if err != nil {
		return spec, err
	}
	spec.HighWaterMark, err = n.store.Mark(shard)
	return spec, err
}

// recordStage determines the lifecycle stage of a replica that the cluster map assigns to this node, and
// records it on disk.
func (n *Node) recordStage(s control.Shard) (identity.Stage, error) {
	stage := n.identity.Stage(s.ID)
	switch {
	case stage == identity.StageNone && slices.Contains(s.InitialReplicas, n.identity.RaftID()):
		stage = identity.StageBootstrapping
	case stage == identity.StageNone || stage == identity.StageDeleted:
		stage = identity.StageBlank
	case stage == identity.StageDropping:
		return stage, fmt.Errorf("cannot create a replica of shard %d until this node has deleted its previous one", s.ID)
	}
	return stage, n.identity.SetStage(stage, s.ID)
}

// openAll opens the stores of the node's existing replicas and, on a first start, of those that the initial
// map assigns to it. It also completes interrupted deletions.
func (n *local) openAll() error {
	if n.isUnconfirmedRestore() {
		return nil // the mapFollower opens the replicas later
	}
	c := n.clusterMap.Current()
	ids := n.identity.Replicas()
	if n.identity.IsNew() {
		for _, s := range c.Groups() {
			if slices.Contains(s.Replicas, n.identity.RaftID()) {
				ids = append(ids, s.ID)
			}
		}
	}
	for _, id := range ids {
		if n.identity.Stage(id) == identity.StageDropping {
			if err := errors.Join(n.store.Drop(id), n.identity.SetStage(identity.StageDeleted, id)); err != nil {
				return err
			}
			continue
		}
		s, ok := c.Shard(id)
		if !ok {
			s.ID = id // the identity lists the shard, but the map does not
		}
		spec, err := n.prepareGroup(s)
		if n.identity.Stage(id) == identity.StageDamaged {
			continue // the other shards are unaffected
		}
		if err != nil {
			return err
		}
		n.pendingReplicas = append(n.pendingReplicas, spec)
	}
	return nil
}

// isAssigned reports whether the cluster map assigns a replica of the shard to the node.
func (n *Node) isAssigned(shard ShardID, id raft.ServerID) bool {
	s, _ := n.clusterMap.Current().Shard(shard)
	return slices.Contains(s.Replicas, string(id))
}
