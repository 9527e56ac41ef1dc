package worker

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/policy/providers"
)

// Meters holds the delivery counters and histograms. It is safe for concurrent use.
type Meters struct {
	Recipients  metric.Int64Counter
	InDoubt     metric.Int64Counter
	Connections metric.Int64Counter
	Signatures  metric.Int64Counter
	Duration    metric.Float64Histogram
	Delay       metric.Float64Histogram
	Throttles   metric.Int64Counter
	Refusals    metric.Int64Counter

	JournalRefused metric.Int64Counter

	// outcomes lists the values of the outcome label.
	outcomes []string

	mu sync.Mutex
	// outcomeAttrs caches the attribute sets of the Recipients counter.
	outcomeAttrs map[OutcomeLabels]metric.MeasurementOption
}

// OutcomeLabels holds the labels of the Recipients counter.
type OutcomeLabels struct{ Outcome, Transport string }

// CountOutcome counts the outcome of a delivery attempt for one recipient.
func (m *Meters) CountOutcome(ctx context.Context, labels OutcomeLabels) {
	m.addRecipients(ctx, 1, labels)
}

// addRecipients adds n to the Recipients counter with the given labels.
func (m *Meters) addRecipients(ctx context.Context, n int64, labels OutcomeLabels) {
	m.mu.Lock()
	o := m.outcomeAttrs[labels]
	if o == nil {
		o = metric.WithAttributeSet(attribute.NewSet(
			attribute.String("outcome", labels.Outcome), attribute.String("transport", labels.Transport)))
		m.outcomeAttrs[labels] = o
	}
	m.mu.Unlock()
	m.Recipients.Add(ctx, n, o)
}

// NewMeters creates the delivery metrics. outcomes lists the values of the outcome label.
func NewMeters(m metric.Meter, outcomes []string) (*Meters, error) {
	x := Meters{outcomes: outcomes, outcomeAttrs: map[OutcomeLabels]metric.MeasurementOption{}}
	var errs [8]error
	x.Recipients, errs[0] = m.Int64Counter("quorumta_delivery_recipients",
		metric.WithDescription("Recipient outcomes of delivery attempts; by outcome, transport"))
	x.InDoubt, errs[1] = m.Int64Counter("quorumta_delivery_doubts",
		metric.WithDescription("Recipients in doubt because the end of DATA got no reply"))
	x.Connections, errs[2] = m.Int64Counter("quorumta_delivery_connects",
		metric.WithDescription("Outbound connection attempts; by ok"))
	x.Duration, errs[3] = m.Float64Histogram("quorumta_delivery_attempt_duration", metric.WithUnit("s"),
		metric.WithDescription("Histogram: duration of delivery attempts"))
	x.Delay, errs[4] = m.Float64Histogram("quorumta_delivery_delay", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(delayBuckets...),
		metric.WithDescription("Histogram: time from acceptance to delivery, up to 7 days"))
	x.Signatures, errs[5] = m.Int64Counter("quorumta_delivery_signatures",
		metric.WithDescription("DKIM signatures created, counted at each delivery attempt"))
	x.Throttles, errs[6] = m.Int64Counter("quorumta_delivery_lessons",
		metric.WithDescription("Adaptive throttling actions triggered by remote replies"))
	x.Refusals, errs[7] = m.Int64Counter("quorumta_delivery_refusals",
		metric.WithDescription("Recipients deferred or rejected by a remote host; by provider, means"))
	var err error
	x.JournalRefused, err = m.Int64Counter("quorumta_delivery_journal_refused",
		metric.WithDescription("Journal report deliveries that failed; the report stays in the queue"))
	err = errors.Join(append(errs[:], err)...)
	if err == nil {
		x.initCounters()
	}
	return &x, err
}

// delayBuckets are the boundaries of the Delay histogram, in seconds, from 50 ms to 7 days.
var delayBuckets = []float64{
	.05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 900, 1800, 3600, 2 * 3600, 4 * 3600, 8 * 3600, 24 * 3600, 2 * 24 * 3600, 4 * 24 * 3600, 7 * 24 * 3600,
}

// initCounters exports counters with the value 0. An alert on the increase of a counter would otherwise miss
// its first event.
func (m *Meters) initCounters() {
	ctx := context.Background()
	m.InDoubt.Add(ctx, 0)
	m.JournalRefused.Add(ctx, 0)
	m.Signatures.Add(ctx, 0)
	for _, ok := range []bool{true, false} {
		m.Connections.Add(ctx, 0, metric.WithAttributes(attribute.Bool("ok", ok)))
	}
	m.InitTransports("", "smtp")
}

// InitTransports exports the Recipients counter with the value 0 for every outcome of the given transports.
func (m *Meters) InitTransports(transports ...string) {
	for _, transport := range transports {
		for _, outcome := range m.outcomes {
			m.addRecipients(context.Background(), 0, OutcomeLabels{Outcome: outcome, Transport: transport})
		}
	}
}

// CountRefusal counts a deferred or rejected recipient, by provider profile and by the profile's classification of
// the reply.
func (m *Meters) CountRefusal(provider string, meaning providers.Meaning) {
	m.Refusals.Add(context.Background(), 1, metric.WithAttributes(
		attribute.String("provider", cmp.Or(provider, providers.Others)), attribute.String("means", cmp.Or(string(meaning), "unknown"))))
}

// CountSignatures counts n DKIM signatures.
func (m *Meters) CountSignatures(n int) {
	if n > 0 {
		m.Signatures.Add(context.Background(), int64(n))
	}
}

// CountConnection counts a successful or failed connection attempt.
func (m *Meters) CountConnection(ok bool) {
	m.Connections.Add(context.Background(), 1, metric.WithAttributes(attribute.Bool("ok", ok)))
}
