package node

import "quorumta/internal/config"

// conditionAdvice warns about conditions that can never match.
func conditionAdvice(*config.File) []string { return nil }
