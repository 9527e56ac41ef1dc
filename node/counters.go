package node

import (
	"quorumta/node/counters"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// wireCounters creates the cluster-wide rate limit counters.
func (n *node) wireCounters() (err error) {
	n.counters, err = counters.New(n.cluster, n.startConfig.DataDir, n.queue.Now, n.log, n.telemetry.Meter("counters"))
	return err
}

// installLoginGuard wraps the node's logins in the failed-login limits of t, and shares the guard with the web
// UI.
func (n *node) installLoginGuard(t *rules.RateTable) smtp.Logins {
	g := counters.NewLoginGuard(n.logins, t, n.counters, &n.lockouts, n.resolver.LookupAddr, n.log)
	n.loginGuard.Store(g)
	return g
}
