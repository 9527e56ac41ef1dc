package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// FailingSite describes an unreachable destination: how long it has been failing, and how many jobs are waiting
// for it.
type FailingSite struct {
	Site string
	// Configured is set if a router lists the hosts explicitly, which suggests that they are the operator's own.
	Configured bool
	Duration   time.Duration
	Waiting    int
}

// maxFailing limits the destinations reported, since there can be one per domain.
const maxFailing = 10

// WorstFailing returns the worst destinations that are not stale, ranked by waiting jobs and then by duration. It calls
// isStale only until it has enough of them, and reorders all.
func WorstFailing(all []FailingSite, isStale func(site string) bool) (worst []FailingSite) {
	slices.SortFunc(all, func(a, b FailingSite) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Duration, a.Duration), cmp.Compare(a.Site, b.Site))
	})
	for _, f := range all {
		if len(worst) == maxFailing {
			break
		}
		if !isStale(f.Site) {
			worst = append(worst, f)
		}
	}
	return worst
}

// ObserveFailing registers gauges for the worst failing destinations. failing is called whenever metrics are
// collected, and returns a result of WorstFailing.
func ObserveFailing(m metric.Meter, failing func() []FailingSite) error {
	since, err1 := m.Float64ObservableGauge("quorumta_delivery_site_failing", metric.WithUnit("s"),
		metric.WithDescription("How long a site has been failing, for the ten worst sites known to this node; by site, named"))
	waiting, err2 := m.Int64ObservableGauge("quorumta_delivery_site_waiting",
		metric.WithDescription("Messages waiting for a failing site, for the ten worst sites known to this node; by site, named"))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	_, err := m.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		for _, f := range failing() {
			attrs := metric.WithAttributes(attribute.String("site", f.Site), attribute.Bool("named", f.Configured))
			to.ObserveFloat64(since, f.Duration.Seconds(), attrs)
			to.ObserveInt64(waiting, int64(f.Waiting), attrs)
		}
		return nil
	}, since, waiting)
	return err
}
