package delivery

import "quorumta/internal/policy/providers"

// Known is the former name of ProviderProfiles.
//
// Deprecated: Use [Deliverer.ProviderProfiles].
func (d *Deliverer) Known() *providers.Table { return d.ProviderProfiles() }

// ErrElsewhere is the former name of ErrNotLeader.
//
// Deprecated: Use [ErrNotLeader].
var ErrElsewhere = ErrNotLeader
