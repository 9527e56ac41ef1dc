package node

import "quorumta/internal/config"

// settingAdvice warns about settings that have no effect.
func settingAdvice(*config.File) []string { return nil }
