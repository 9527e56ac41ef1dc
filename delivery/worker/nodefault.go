package worker

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// NodeFault is a next hop, router or key that fails on this node, and for which the node Helper delivers instead.
type NodeFault struct {
	Cause, Reason, Helper string
	Duration              time.Duration
}

// ObserveNodeFaults registers a gauge for the faults of the named node. faults is called whenever metrics are
// collected.
func ObserveNodeFaults(m metric.Meter, node string, faults func() []NodeFault) error {
	_, err := m.Float64ObservableGauge("quorumta_delivery_delegated", metric.WithUnit("s"),
		metric.WithDescription("How long another node has been delivering mail that fails on this one, for up to ten causes; by leader, helper, cause, reason"),
		metric.WithFloat64Callback(func(_ context.Context, to metric.Float64Observer) error {
			for _, f := range faults() {
				to.Observe(f.Duration.Seconds(), metric.WithAttributes(attribute.String("leader", node), attribute.String("helper", f.Helper),
					attribute.String("cause", f.Cause), attribute.String("reason", f.Reason)))
			}
			return nil
		}))
	return err
}
