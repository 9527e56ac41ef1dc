// Package alert maintains the list of problems that the overview, "cluster status", the log, the metrics and
// notifications all use. A problem is an alert, or a notice if nobody needs to be told.
//
// Each node evaluates the rules (rules*.go) against its own metrics (metrics.go), and exchanges a Report with the
// other nodes. From all reports, it derives the problems of next hops (sites.go), of other mail that does not get
// through (flow.go), of applications (applications.go) and of the floating address (floating.go). Only dead letters
// (deadletters.go) and old mail (oldmail.go) need a quorum.
//
// An alert ends on evidence, and not because the node that observed it has restarted, is down or has lost a
// leadership (retain.go).
//
// The Prometheus rules in deploy/prometheus are generated from the same rules.
package alert
