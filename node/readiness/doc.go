// Package readiness decides whether a node should be given new mail. /readyz, the SMTP greeting, the alerts,
// "cluster status" and the web UI all report this one decision.
//
// Conditions that normally pass within moments, such as an election, count only after a grace period. Every node
// sees the same election, so reporting it at once would take all of them out of a load balancer together.
//
// A WithdrawalMonitor takes a node out of the load balancer while a failure of its own defers mail that another node
// would accept. A FloatingMonitor observes whether the node holds the cluster's floating address, and whether it
// could take it.
package readiness
