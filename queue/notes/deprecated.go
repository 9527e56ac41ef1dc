package notes

import (
	"time"

	"quorumta/queue/event"
)

// Board is the former name of Store.
//
// Deprecated: Use [Store].
type Board = Store

// Fold is the former name of Apply.
//
// Deprecated: Use [Store.Apply].
func (b *Store) Fold(shard uint16, at time.Time, e event.Event) { b.Apply(shard, at, e) }

// Forget is the former name of Invalidate.
//
// Deprecated: Use [Store.Invalidate].
func (b *Store) Forget(shard uint16) { b.Invalidate(shard) }

// Known is the former name of Loaded.
//
// Deprecated: Use [Store.Loaded].
func (b *Store) Known() bool { return b.Loaded() }

// ErrHere is the former name of ErrLocalOnly.
//
// Deprecated: Use [ErrLocalOnly].
var ErrHere = ErrLocalOnly

// ErrNoRoom is the former name of ErrFull.
//
// Deprecated: Use [ErrFull].
var ErrNoRoom = ErrFull
