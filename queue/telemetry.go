package queue

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// meters holds the queue's metric instruments.
type meters struct {
	resolved, poisonDeferred metric.Int64Counter
	// outcomes holds the attribute set for each kind of event.
	outcomes    map[event.Kind]metric.MeasurementOption
	leaderships leader.Counters
	clock       metric.Float64Gauge
	gauges      metric.Registration
}

// newMeters creates the metric instruments. A failure is logged and does not stop mail.
func newMeters(q *Queue) meters {
	m := q.o.Meter
	var errs []error
	counter := func(name, help string) metric.Int64Counter {
		c, err := m.Int64Counter("quorumta_queue_"+name, metric.WithDescription(help))
		errs = append(errs, err)
		if err == nil && name != "resolved" { // "resolved" is initialized per attribute below
			c.Add(context.Background(), 0) // export 0, so that the first event shows as an increase
		}
		return c
	}
	x := meters{
		resolved:       counter("resolved", "Delivery outcomes recorded, such as delivered, deferred, failed or returned; by event"),
		poisonDeferred: counter("poison_deferred", "Submissions that were deferred because applying them would stop a shard"),
		outcomes:       outcomeOptions(),
		leaderships: leader.Counters{
			Claims:  counter("claims", "Delivery attempts started"),
			InDoubt: counter("in_doubt", "Recipients who may receive a duplicate because the outcome of an attempt is unknown"),
			Damaged: counter("damaged", "Messages whose content was corrupt on every reachable replica"),
		},
	}
	for _, o := range x.outcomes {
		x.resolved.Add(context.Background(), 0, o)
	}
	var err error
	x.clock, err = m.Float64Gauge("quorumta_queue_clock_offset", metric.WithUnit("s"),
		metric.WithDescription("How far the median of the members' clocks is ahead of this node's clock"))
	errs = append(errs, err)
	x.gauges, err = q.newGauges(m)
	err = errors.Join(append(errs, err)...)
	if err != nil {
		q.o.Log.Warn("failed to register some queue metrics", "error", err)
	}
	return x
}

// newGauges registers the gauges of queue size and age. They cover only the shards that this node leads, so
// they can be summed across nodes. It also registers the gauge of budgets.
func (q *Queue) newGauges(m metric.Meter) (metric.Registration, error) {
	messages, err1 := m.Int64ObservableGauge("quorumta_queue_messages",
		metric.WithDescription("Queued messages that are due, deferred, held or in_flight; by state"))
	content, err2 := m.Int64ObservableGauge("quorumta_queue_content", metric.WithUnit("By"),
		metric.WithDescription("Total size of queued messages"))
	oldest, err3 := m.Float64ObservableGauge("quorumta_queue_oldest_due_age", metric.WithUnit("s"),
		metric.WithDescription("How long the most overdue message has been waiting for a delivery attempt, unless it is suspended or is leaving under a rate limit"))
	open, err4 := m.Float64ObservableGauge("quorumta_queue_oldest_message_age", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest queued message in any state"))
	corrected, err5 := m.Float64ObservableGauge("quorumta_queue_clock_correction", metric.WithUnit("s"),
		metric.WithDescription("How far a shard's timestamps are ahead of the clock, for up to a day after the error was detected"))
	shared, err6 := m.Float64ObservableGauge("quorumta_queue_budget_used",
		metric.WithDescription("Fraction of a budget for shared state that is in use on the fullest shard; by budget, which is a class or CLASS/APPLICATION"))
	quarantined, err7 := m.Int64ObservableGauge("quorumta_queue_quarantined",
		metric.WithDescription("1 for a message that is held because it has crashed several processes, for up to 20 in each shard; by id"))
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7); err != nil {
		return nil, err
	}
	return m.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		now := q.clock.Now()
		var n state.Counts
		var due, waited, age = uint64(0), time.Duration(0), time.Duration(0)
		leaders, _ := q.shards.activeLeaders()
		for _, o := range leaders {
			for _, id := range o.Quarantined() {
				to.ObserveInt64(quarantined, 1, metric.WithAttributes(attribute.String("id", string(id))))
			}
			_ = q.shards.View(o.Shard(), func(r state.Reader) {
				c := state.ReadCounts(r)
				n.Messages += c.Messages
				held, _ := state.CountHeld(r)
				n.Held += held
				n.InFlight += c.InFlight
				n.ContentBytes += c.ContentBytes
				due += q.queries.CountDue(o.Shard(), r, now)
				waited = max(waited, q.longestOverdue(o, r, now))
				if at, ok := q.shards.oldestAcceptance(o.Shard(), r); ok {
					age = max(age, now.Sub(at))
				}
			})
		}
		observe := func(name string, count uint64) {
			to.ObserveInt64(messages, int64(count), metric.WithAttributes(attribute.String("state", name)))
		}
		observe("held", n.Held)
		observe("in_flight", n.InFlight)
		observe("due", due)
		observe("deferred", n.Messages-min(n.Messages, n.Held+n.InFlight+due))
		to.ObserveInt64(content, int64(n.ContentBytes))
		to.ObserveFloat64(oldest, waited.Seconds())
		to.ObserveFloat64(open, age.Seconds())
		to.ObserveFloat64(corrected, q.recentSkew(leaders, now).Seconds())
		q.observeBudgets(to, shared)
		return nil
	}, messages, content, oldest, open, corrected, shared, quarantined)
}

// observeBudgets reports the usage of each budget for shared entries. All nodes report the same values.
func (q *Queue) observeBudgets(observer metric.Observer, gauge metric.Float64Observable) {
	for _, u := range q.EntryUsage() {
		name := u.Class.Budget().Name
		if u.Application != "" {
			name += "/" + u.Application
		}
		observer.ObserveFloat64(gauge, float64(u.MaxShardBytes)/float64(u.Limit()), metric.WithAttributes(attribute.String("budget", name)))
	}
}

// close unregisters the gauges.
func (m *meters) close() {
	if m.gauges != nil {
		_ = m.gauges.Unregister() // fails only if the meter has been shut down
	}
}

// outcomeOptions returns the metric attributes for each kind of outcome event.
func outcomeOptions() map[event.Kind]metric.MeasurementOption {
	options := map[event.Kind]metric.MeasurementOption{}
	for kind, name := range map[event.Kind]string{
		event.KindDelivered: "delivered", event.KindDeferred: "deferred", event.KindFailed: "failed",
		event.KindReturned: "returned", event.KindInDoubt: "doubted", event.KindExpired: "expired",
		event.KindWarned: "warned", event.KindAccepted: "accepted",
	} {
		options[kind] = metric.WithAttributeSet(attribute.NewSet(attribute.String("event", name)))
	}
	return options
}

// count increments the counter for an outcome event.
func (m *meters) count(ev event.Event) {
	if o, ok := m.outcomes[ev.Kind()]; ok {
		m.resolved.Add(context.Background(), 1, o)
	}
}
