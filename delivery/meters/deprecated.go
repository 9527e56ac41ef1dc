package meters

import "context"

// By is the former name of Labels.
//
// Deprecated: Use [Labels].
type By = Labels

// Settled is the former name of CountOutcome.
//
// Deprecated: Use [Meters.CountOutcome].
func (m *Meters) Settled(ctx context.Context, by Labels) { m.CountOutcome(ctx, by) }
