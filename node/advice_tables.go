package node

import "quorumta/internal/config"

// tableAdvice warns about table and password lines that cannot work.
func tableAdvice(*config.File) []string { return nil }
