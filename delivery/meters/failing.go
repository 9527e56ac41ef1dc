package meters

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Failing is a site that cannot be reached, for how long, and how many jobs wait
// for it.
type Failing struct {
	Site string
	// Named: a router names its hosts, so that they are likely to be ours.
	Named   bool
	Since   time.Duration
	Waiting int
}

// mostFailing is how many sites are named: there may be as many as domains.
const mostFailing = 10

// ObserveFailing names the sites that fail whenever metrics are read: those for which
// most waits, and of these the ones that have failed for longest.
func ObserveFailing(m metric.Meter, failing func() []Failing) error {
	since, err1 := m.Float64ObservableGauge("quorumta_delivery_site_failing", metric.WithUnit("s"),
		metric.WithDescription("How long a site has been failing, for the ten worst sites known to this node; by site, named"))
	waiting, err2 := m.Int64ObservableGauge("quorumta_delivery_site_waiting",
		metric.WithDescription("Messages waiting for a failing site, for the ten worst sites known to this node; by site, named"))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	_, err := m.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		list := failing()
		slices.SortFunc(list, func(a, b Failing) int {
			return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Since, a.Since), cmp.Compare(a.Site, b.Site))
		})
		for _, f := range list[:min(len(list), mostFailing)] {
			which := metric.WithAttributes(attribute.String("site", f.Site), attribute.Bool("named", f.Named))
			to.ObserveFloat64(since, f.Since.Seconds(), which)
			to.ObserveInt64(waiting, int64(f.Waiting), which)
		}
		return nil
	}, since, waiting)
	return err
}
