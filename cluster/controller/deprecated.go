package controller

import (
	"context"

	"quorumta/cluster/control"
)

// Order is the former name of Command.
//
// Deprecated: Use [Command].
type Order = Command

// Keep is the former name of StoreItem.
//
// Deprecated: Use [StoreItem].
const Keep = StoreItem

// Here is the former name of ExecuteLocally.
//
// Deprecated: Use [Controller.ExecuteLocally].
func (c *Controller) Here(ctx context.Context, o Command) error { return c.ExecuteLocally(ctx, o) }

// Order is the former name of Submit.
//
// Deprecated: Use [Controller.Submit].
func (c *Controller) Order(ctx context.Context, o Command) error { return c.Submit(ctx, o) }

// Look is the former name of AnnounceChanges.
//
// Deprecated: Use [Announcer.AnnounceChanges].
func (a *Announcer) Look(ctx context.Context, m control.Map) { a.AnnounceChanges(ctx, m) }

// Fold is the former name of Apply.
//
// Deprecated: Use [Apply].
func Fold(view View, batch Batch, index uint64, entry []byte) (m control.Map, ok bool) {
	return Apply(view, batch, index, entry)
}

// Sight is the former name of Observation.
//
// Deprecated: Use [Observation].
type Sight = Observation
