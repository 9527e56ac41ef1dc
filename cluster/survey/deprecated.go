package survey

import (
	"quorumta/cluster/control"
	"quorumta/cluster/peers"
)

// Sight is the former name of Observation.
//
// Deprecated: Use [Observation].
type Sight = Observation

// KeyFacts is the former name of KeyReports.
//
// Deprecated: Use [KeyReports].
func KeyFacts(m control.Map, reports map[string]peers.Report) control.KeyReports {
	return KeyReports(m, reports)
}
