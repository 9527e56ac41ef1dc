package node

import (
	"quorumta/internal/config"
	"quorumta/node/internal/conditioncheck"
)

// conditionAdvice warns about conditions that can never match.
func conditionAdvice(f *config.File) []string {
	if f.Cluster.Witness { // it evaluates none, and has no listeners
		return nil
	}
	return conditioncheck.Warnings(f, conditioncheck.Options{ImplicitListeners: []string{f.API.Listener().Name, programsListener}, HasPeers: hasPeers(f)})
}
