package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// RefusingSite describes a configured next hop that refuses this node's mail. Reply is its first refusal. The gauge
// omits it, because it can quote a subject.
type RefusingSite struct {
	Site, Reply string
	Duration    time.Duration
}

// ObserveRefusing registers a gauge for the next hops that have been refusing mail the longest. refusing is called
// whenever metrics are collected.
func ObserveRefusing(m metric.Meter, refusing func() []RefusingSite) error {
	_, err := m.Float64ObservableGauge("quorumta_delivery_site_refusing", metric.WithUnit("s"),
		metric.WithDescription("How long a configured next hop has been refusing this node's mail, for up to ten sites; by site"),
		metric.WithFloat64Callback(func(_ context.Context, to metric.Float64Observer) error {
			list := refusing()
			slices.SortFunc(list, func(a, b RefusingSite) int { return cmp.Compare(b.Duration, a.Duration) })
			for _, r := range list[:min(len(list), maxFailing)] {
				to.Observe(r.Duration.Seconds(), metric.WithAttributes(attribute.String("site", r.Site)))
			}
			return nil
		}))
	return err
}
