package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// ObserveOverdueSuspensions registers the gauge of the suspensions that have delayed mail for too long.
func ObserveOverdueSuspensions(m metric.Meter, forgotten func() map[string]time.Duration) error {
	_, err := m.Float64ObservableGauge("quorumta_delivery_suspension_overdue", metric.WithUnit("s"),
		metric.WithDescription("How long a suspension has been delaying mail beyond what counts as planned, for up to ten suspensions; by suspension"),
		metric.WithFloat64Callback(func(_ context.Context, to metric.Float64Observer) error {
			overdue := forgotten()
			names := slices.Sorted(maps.Keys(overdue))
			for _, name := range names[:min(len(names), maxFailing)] {
				to.Observe(overdue[name].Seconds(), metric.WithAttributes(attribute.String("suspension", name)))
			}
			return nil
		}))
	return err
}
