package filter

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Meters holds the metrics for filter results and server availability. It outlives the chains that it watches.
type Meters struct {
	results  metric.Int64Counter
	duration metric.Float64Histogram
	current  atomic.Pointer[Chain]
}

// Outcomes other than verdicts.
const (
	outcomeNone        = "none"
	outcomeError       = "error"
	outcomeTooLarge    = "too_large"
	outcomeRcptRefused = "recipient_refused"
)

// outcomes lists all values of the outcome label.
var outcomes = []string{outcomeNone, "reject", "defer", "discard", "hold", outcomeRcptRefused, outcomeTooLarge, outcomeError}

// NewMeters creates the filter metrics.
func NewMeters(m metric.Meter) (*Meters, error) {
	x := &Meters{}
	var errs [3]error
	x.results, errs[0] = m.Int64Counter("quorumta_filter_answers",
		metric.WithDescription("Filter results: none, reject, defer, discard, hold, too_large (not scanned), error or recipient_refused; by filter, outcome"))
	x.duration, errs[1] = m.Float64Histogram("quorumta_filter_duration_seconds", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 30, 60, 300),
		metric.WithDescription("Histogram: time that a client waits for a filter after sending its message; by filter"))
	_, errs[2] = m.Int64ObservableGauge("quorumta_filter_away",
		metric.WithDescription("1 while a filter server is unavailable and is being skipped; by filter, server"),
		metric.WithInt64Callback(x.observeAvailability))
	return x, errors.Join(errs[:]...)
}

// Watch attaches the metrics to c, which replaces the previous chain. c must not be in use yet.
func (ms *Meters) Watch(c Chain) {
	for i := range c {
		m := &meter{meters: ms, outcomes: map[string]metric.MeasurementOption{}}
		name := attribute.String("filter", c[i].Name)
		m.name = metric.WithAttributeSet(attribute.NewSet(name))
		for _, o := range outcomes {
			m.outcomes[o] = metric.WithAttributeSet(attribute.NewSet(name, attribute.String("outcome", o)))
			ms.results.Add(context.Background(), 0, m.outcomes[o]) // start at 0, so that an alert on increases sees the first event
		}
		c[i].meter = m
	}
	ms.current.Store(&c)
}

// Chain returns the chain that was last passed to Watch, which must have been called.
func (ms *Meters) Chain() Chain { return *ms.current.Load() }

// observeAvailability reports to the gauge whether each server of the current chain is down.
func (ms *Meters) observeAvailability(_ context.Context, observer metric.Int64Observer) error {
	c := ms.current.Load()
	if c == nil {
		return nil
	}
	for i := range *c {
		withServers, ok := (*c)[i].Filter.(interface{ Servers() *Servers })
		if !ok {
			continue
		}
		for address, down := range withServers.Servers().Down() {
			n := int64(0)
			if down {
				n = 1
			}
			observer.Observe(n, metric.WithAttributes(attribute.String("filter", (*c)[i].Name), attribute.String("server", address)))
		}
	}
	return nil
}

// meter records the metrics of one filter. A nil meter counts nothing.
type meter struct {
	meters   *Meters
	name     metric.MeasurementOption
	outcomes map[string]metric.MeasurementOption
}

// count increments the counter for an outcome.
func (m *meter) count(outcome string) {
	if m != nil {
		m.meters.results.Add(context.Background(), 1, m.outcomes[outcome])
	}
}

// countResult records the outcome of a scan and the time since began, in the metrics and the trace.
func (a *activeFilter) countResult(ctx context.Context, start time.Time, f *Finding) {
	a.traceCall(ctx, "content", start, f.Decision.Verdict, a.err)
	switch {
	case a.meter == nil || errors.Is(a.err, context.Canceled):
		return // metrics are disabled, or the result is not needed
	case a.err != nil:
		a.meter.count(outcomeError)
	case a.tooLarge:
		a.meter.count(outcomeTooLarge)
		return
	case f.Decision.Verdict != "":
		a.meter.count(string(f.Decision.Verdict))
	default:
		a.meter.count(outcomeNone)
	}
	a.meter.meters.duration.Record(ctx, time.Since(start).Seconds(), a.meter.name)
}
