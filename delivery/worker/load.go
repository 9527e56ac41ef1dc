package worker

import (
	"context"

	"go.opentelemetry.io/otel/metric"
)

// Load is a snapshot of the node's delivery activity.
type Load struct {
	// Jobs counts the jobs in the active queue, and Waiting those without a connection.
	Jobs, Waiting int
	// Connections counts connections that are open or being opened, and Suspended the destinations in backoff.
	Connections, Suspended int
	// Paused counts the shards that this node leads but may not deliver for. Failures counts the hosts and
	// addresses known to be failing.
	Paused, Failures int
}

// ObserveLoad registers a gauge for each field of Load. load is called whenever metrics are collected.
func ObserveLoad(m metric.Meter, load func() Load) error {
	gauges := []struct {
		name, text string
		value      func(Load) int
	}{
		{"quorumta_delivery_jobs", "Messages in this node's active queue", func(l Load) int { return l.Jobs }},
		{"quorumta_delivery_waiting", "Messages waiting for an outbound connection", func(l Load) int { return l.Waiting }},
		{"quorumta_delivery_connections", "Outbound connections that are open or being opened", func(l Load) int { return l.Connections }},
		{"quorumta_delivery_offices_paused", "Shards led by this node whose delivery is paused",
			func(l Load) int { return l.Paused }},
		{"quorumta_delivery_failures_known", "Hosts and addresses known to be failing, cluster-wide", func(l Load) int { return l.Failures }},
		{"quorumta_delivery_sites_suspended", "Sites in backoff after a failure", func(l Load) int { return l.Suspended }},
	}
	for _, g := range gauges {
		_, err := m.Int64ObservableGauge(g.name, metric.WithDescription(g.text),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				o.Observe(int64(g.value(load())))
				return nil
			}))
		if err != nil {
			return err
		}
	}
	return nil
}
