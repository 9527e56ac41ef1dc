package store

import (
	"io"

	"quorumta/cluster/store/stream"
)

// Found is the former name of Bootstrap.
//
// Deprecated: Use [Store.Bootstrap].
func (s *Store) Found(shard uint16, f BootstrapOptions, r io.Reader) error {
	return s.Bootstrap(shard, f, r)
}

// Founding is the former name of BootstrapOptions.
//
// Deprecated: Use [BootstrapOptions].
type Founding = BootstrapOptions

// Raise is the former name of UpgradeFormat.
//
// Deprecated: Use [Store.UpgradeFormat].
func (s *Store) Raise(level int) error { return s.UpgradeFormat(level) }

// Hurry is the former name of StopWaitingForSpace.
//
// Deprecated: Use [Store.StopWaitingForSpace].
func (s *Store) Hurry() { s.StopWaitingForSpace() }

// Foreign is the former name of CheckOrigin.
//
// Deprecated: Use [State.CheckOrigin].
func (st *State) Foreign(h stream.Header) error { return st.CheckOrigin(h) }

// ErrUnfounded is the former name of ErrPartlyRestored.
//
// Deprecated: Use [ErrPartlyRestored].
var ErrUnfounded = ErrPartlyRestored

// ErrForgotten is the former name of ErrVoteLost.
//
// Deprecated: Use [ErrVoteLost].
var ErrForgotten = ErrVoteLost
