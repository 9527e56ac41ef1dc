package replicas

import (
	"context"

	"quorumta/cluster/control"
)

// Keeper is the former name of Reconciler.
//
// Deprecated: Use [Reconciler].
type Keeper = Reconciler

// Act is the former name of Reconcile.
//
// Deprecated: Use [Reconciler.Reconcile].
func (rc *Reconciler) Act(ctx context.Context, m control.Map) { rc.Reconcile(ctx, m) }

// Sound is the former name of CanConfirm.
//
// Deprecated: Use [Request.CanConfirm].
func (r Request) Sound(m control.Map) bool { return r.CanConfirm(m) }

// NewKeeper is the former name of NewReconciler.
//
// Deprecated: Use [NewReconciler].
func NewKeeper(o Options) *Reconciler { return NewReconciler(o) }
