package recipient

import (
	"quorumta/internal/policy"
	"quorumta/queue/state"
)

// Facts is the former name of PolicyVariables.
//
// Deprecated: Use [PolicyVariables].
func Facts(m *state.Message, n uint32) *policy.Facts { return PolicyVariables(m, n) }
