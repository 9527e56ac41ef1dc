// Package alert defines the built-in alerts and evaluates them against a node's own metrics.
// Each alert has a condition, a summary and a suggested action. The web UI, "cluster status",
// the log and the Prometheus rules in deploy/prometheus all use this one table.
package alert
