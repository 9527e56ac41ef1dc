package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
)

// openRetryDelay is how long to wait after a replica has failed to open.
const openRetryDelay = 30 * time.Second

// Replica is an open replica.
type Replica interface {
	// Shard returns the replica's shard.
	Shard() uint16
	// SealedVersion returns the version of the cluster map that had sealed the shard when the replica was opened, or
	// 0.
	SealedVersion() uint64
	// StopReason returns why the replica has stopped, or nil. poison is the index of the entry that panicked, if
	// that is the reason.
	StopReason() (poison uint64, reason error)
	// Resume restarts a stopped replica.
	Resume() error
}

// ReplicaHost opens, closes and deletes a node's replicas. Only the Reconciler calls it.
type ReplicaHost interface {
	// Replicas returns the open replicas in order of shard.
	Replicas() []Replica
	// Open opens the replica of a shard.
	Open(s control.Shard) error
	// Close closes a replica and reports whether it was open. When it returns, the replica has no running
	// goroutines or pending proposals.
	Close(shard uint16) bool
	// Drop deletes the data of a closed replica.
	Drop(shard uint16) error
}

// ReconcilerOptions configures a Reconciler. Every field except SetAside is required.
type ReconcilerOptions struct {
	Self     string // the node's Raft ID
	Identity *identity.Identity
	Host     ReplicaHost
	// IsReleased sends the request to the shard's leader. It returns false if there is no response.
	IsReleased func(ctx context.Context, r ReleaseRequest) bool
	// SetAside preserves the data of a closed replica and returns its location. It may be nil if the replicas
	// hold nothing that must outlive them.
	SetAside func(shard uint16, now time.Time) (string, error)
	Log      *slog.Logger
}

// Reconciler reconciles a node's replicas with the cluster map. It is not safe for concurrent use.
type Reconciler struct {
	o       ReconcilerOptions
	retryAt map[uint16]time.Time // when to retry shards that failed to open
}

// NewReconciler returns a Reconciler.
func NewReconciler(o ReconcilerOptions) *Reconciler {
	return &Reconciler{o: o, retryAt: map[uint16]time.Time{}}
}

// Reconcile opens, resumes, rebuilds and deletes replicas to match m. The map must already be on disk, so that the
// next start sees it too.
func (rc *Reconciler) Reconcile(ctx context.Context, m control.Map) {
	rc.reopenSealed(m)
	rc.openAssigned(m)
	rc.resumeSkipped(m)
	rc.closeDamaged()
	rc.deleteReleased(ctx, m)
}

// OpenControl opens only the replica of the control group, if m assigns one to this node.
func (rc *Reconciler) OpenControl(m control.Map) {
	m.Shards = nil
	rc.openAssigned(m)
}

// reopenSealed reopens the replicas of newly sealed shards, so that no earlier proposal is still in flight. A
// shard is deleted if its leader finds it empty after that.
func (rc *Reconciler) reopenSealed(m control.Map) {
	for _, r := range rc.o.Host.Replicas() {
		s, ok := m.Shard(r.Shard())
		if ok && s.SealedVersion != 0 && r.SealedVersion() != s.SealedVersion {
			rc.o.Host.Close(s.ID)
			rc.openReplica(s)
		}
	}
}

// openAssigned opens the replicas that the map assigns to this node and that are not open yet.
func (rc *Reconciler) openAssigned(m control.Map) {
	open := map[uint16]bool{}
	for _, r := range rc.o.Host.Replicas() {
		open[r.Shard()] = true
	}
	for _, s := range m.Groups() {
		if open[s.ID] || !slices.Contains(s.Replicas, rc.o.Self) || time.Now().Before(rc.retryAt[s.ID]) {
			continue
		}
		if stage := rc.o.Identity.Stage(s.ID); stage != identity.StageDamaged && stage != identity.StageDropping {
			rc.openReplica(s)
		}
	}
}

// openReplica opens one replica. After a failure, it delays the next attempt by openRetryDelay.
func (rc *Reconciler) openReplica(s control.Shard) {
	if err := rc.o.Host.Open(s); err != nil {
		rc.o.Log.Error("cannot open a replica", "shard", s.ID, "err", err)
		rc.retryAt[s.ID] = time.Now().Add(openRetryDelay)
	}
}

// resumeSkipped resumes replicas that stopped at an entry that the map now marks as skipped.
func (rc *Reconciler) resumeSkipped(m control.Map) {
	for _, r := range rc.o.Host.Replicas() {
		if poison, _ := r.StopReason(); poison != 0 && m.Skipped(r.Shard(), poison) {
			if err := r.Resume(); err != nil {
				rc.o.Log.Info("failed to resume a replica", "shard", r.Shard(), "err", err)
			}
		}
	}
}

// closeDamaged marks replicas that stopped with store.ErrDamaged as damaged and closes them, so that they are
// rebuilt.
func (rc *Reconciler) closeDamaged() {
	for _, r := range rc.o.Host.Replicas() {
		_, reason := r.StopReason()
		if !errors.Is(reason, store.ErrDamaged) {
			continue
		}
		if err := rc.o.Identity.SetStage(identity.StageDamaged, r.Shard()); err != nil {
			rc.o.Log.Error("a replica is damaged, and the damage could not be recorded on disk", "shard", r.Shard(), "err", err)
			continue
		}
		rc.o.Log.Error("a replica is damaged; rebuilding it from the other replicas", "shard", r.Shard(), "err", reason)
		rc.o.Host.Close(r.Shard())
	}
}
