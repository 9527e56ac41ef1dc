package controller

import (
	"context"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
)

// ReleaseRequest asks a shard's active leader to confirm that a replica is absent from the committed configuration.
type ReleaseRequest struct {
	Shard control.ShardID `json:"shard"`
	ID    string          `json:"id"` // Raft ID
	// MapVersion is the version of the requester's cluster map.
	MapVersion uint64 `json:"map"`
	// Lost is set if the replica is damaged and will be rebuilt, so the map may still assign it.
	Lost bool `json:"lost"`
}

// CanConfirm reports whether a leader with the map m may confirm the request: m is at least as new as the
// requester's, and the replica is lost or unassigned.
func (r ReleaseRequest) CanConfirm(m control.Map) bool {
	s, _ := m.Shard(r.Shard)
	return m.Version >= r.MapVersion && (r.Lost || !slices.Contains(s.Replicas, r.ID))
}

// deleteReleased deletes unassigned and damaged replicas, once their shard no longer exists or its leader
// confirms that they have left its configuration.
func (rc *Reconciler) deleteReleased(ctx context.Context, m control.Map) {
	if m.Version == 0 {
		return
	}
	for _, id := range rc.o.Identity.Replicas() {
		s, exists := m.Shard(id)
		stage := rc.o.Identity.Stage(id)
		lost := stage == identity.StageDamaged
		req := ReleaseRequest{id, rc.o.Self, m.Version, lost}
		switch {
		case stage == identity.StageDropping: // an earlier deletion was interrupted
		case slices.Contains(s.Replicas, rc.o.Self) && !lost:
			continue
		case exists && !rc.closeIfReleased(ctx, s, req):
			continue
		case !exists && id >= m.NextShardID: // the shard is newer than this map, so it has not been deleted
			continue
		}
		if err := rc.drop(id); err != nil {
			rc.o.Log.Error("cannot delete a replica", "shard", id, "err", err)
		}
	}
}

// closeIfReleased closes the replica and returns true if the leader confirms that the shard no longer needs
// it.
//
// The leader is queried again after closing. The map may have reassigned the shard meanwhile, and an open
// replica could have become a voter and acknowledged entries that no other replica has. A closed replica can
// do neither, so the second response stays valid whatever the leader does next.
func (rc *Reconciler) closeIfReleased(ctx context.Context, s control.Shard, req ReleaseRequest) bool {
	if !rc.o.IsReleased(ctx, req) {
		return false
	}
	if !rc.o.Host.Close(s.ID) || rc.o.IsReleased(ctx, req) {
		return true
	}
	rc.o.Log.Info("a replica that was due for deletion is needed again", "shard", s.ID)
	rc.openReplica(s)
	return false
}

// drop deletes the node's replica of a shard, recording each stage on disk.
func (rc *Reconciler) drop(shard control.ShardID) error {
	rc.o.Host.Close(shard)
	if err := rc.setAside(shard); err != nil {
		return err
	}
	if err := rc.o.Identity.SetStage(identity.StageDropping, shard); err != nil {
		return err
	}
	if err := rc.o.Host.Drop(shard); err != nil {
		return err
	}
	rc.o.Log.Info("deleted a replica that the shard no longer needs", "shard", shard)
	return rc.o.Identity.SetStage(identity.StageDeleted, shard)
}

// setAside preserves a replica that is about to be deleted, unless it was healthy. The leader's confirmation
// shows only that the shard can do without its vote: a damaged or diverged replica may have mail that no other
// has. The control group holds no mail.
func (rc *Reconciler) setAside(shard control.ShardID) error {
	healthy := []identity.Stage{identity.StageBootstrapping, identity.StageBlank, identity.StagePresent, identity.StageDropping}
	if shard == 0 || rc.o.SetAside == nil || slices.Contains(healthy, rc.o.Identity.Stage(shard)) {
		return nil
	}
	dir, err := rc.o.SetAside(shard, time.Now())
	if err == nil {
		rc.o.Log.Warn("set a replica aside until the cluster is known to have all of its mail", "shard", shard, "dir", dir)
	}
	return err
}
