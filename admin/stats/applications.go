package stats

import (
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/mail"
	"quorumta/queue/state"
)

// maxIdleApplications is the number of declared applications up to which those without mail are exported, as zeros.
const maxIdleApplications = 500

// applicationCounts holds the counters of one declared application.
type applicationCounts struct {
	messages, recipients, bytes          int64
	delivered, deferred, failed, removed int64
	refusedByQuota, refusedOtherwise     int64
}

// applicationCounters counts the mail of the declared applications for the metrics. It is safe for concurrent use.
type applicationCounters struct {
	mu sync.Mutex
	// byName has a key for each declared application, and no others.
	byName map[string]*applicationCounts
}

// DeclareApplications sets the applications that have metrics. It drops the counters of all others.
func (c *Collector) DeclareApplications(names []string) {
	a := &c.applications
	a.mu.Lock()
	defer a.mu.Unlock()
	byName := make(map[string]*applicationCounts, len(names))
	for _, name := range names {
		byName[name] = a.byName[name]
		if byName[name] == nil {
			byName[name] = new(applicationCounts)
		}
	}
	a.byName = byName
}

// CountRefusal counts a rejection in the metrics of an application, if it is declared.
func (c *Collector) CountRefusal(application mail.Application, byQuota bool) {
	c.applications.update(application.String(), func(counts *applicationCounts) {
		if byQuota {
			counts.refusedByQuota++
		} else {
			counts.refusedOtherwise++
		}
	})
}

// update calls f with the counters of an application, if it is declared.
func (a *applicationCounters) update(name string, f func(*applicationCounts)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if counts := a.byName[name]; counts != nil {
		f(counts)
	}
}

// isEmpty reports whether no application is declared.
func (a *applicationCounters) isEmpty() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.byName) == 0
}

// snapshot returns the counters to export.
func (a *applicationCounters) snapshot() map[string]applicationCounts {
	a.mu.Lock()
	defer a.mu.Unlock()
	exported := map[string]applicationCounts{}
	for name, counts := range a.byName {
		if len(a.byName) <= maxIdleApplications || *counts != (applicationCounts{}) {
			exported[name] = *counts
		}
	}
	return exported
}

// countForMetrics adds an entry to the counters of the declared applications. As in the report, blind copies are not
// the application's mail. A counter cannot decrease, so retractions are ignored, and recipients are counted as they
// were submitted.
func (c *counter) countForMetrics(e entry, r state.Reader) {
	for i := range e.records {
		for _, n := range deferredRecipients(e.records[i].Event) {
			if m := c.lookupMessage(e.records[i].ID, r); !m.copies[n] {
				c.applications.update(m.owner(), func(counts *applicationCounts) { counts.deferred++ })
			}
		}
	}
	for i := range e.changes {
		change := &e.changes[i]
		if change.Copy || max(change.Messages, change.Delivered, change.Failed, change.Removed, change.Dropped, change.Sandboxed) <= 0 {
			continue
		}
		m := c.lookupMessage(change.ID, r)
		c.applications.update(m.owner(), func(counts *applicationCounts) {
			if change.Messages > 0 {
				counts.messages++
				counts.recipients += m.submittedRecipients()
				counts.bytes += m.size
			}
			counts.delivered += int64(max(change.Delivered, 0))
			counts.failed += int64(max(change.Failed, 0))
			counts.removed += int64(max(change.Removed, change.Dropped, change.Sandboxed, 0))
		})
	}
}

// owner returns the name of the application under which the message is counted, or "" if it is unknown.
func (m *message) owner() string { return m.origins[len(m.origins)-1].Text }

// submittedRecipients returns the number of recipients with which the message was accepted, without blind copies.
func (m *message) submittedRecipients() int64 {
	count := int64(m.envelopeRecipients)
	for index := range m.copies {
		if int(index) < m.envelopeRecipients {
			count--
		}
	}
	return count
}

// RegisterApplicationMetrics registers the metrics of the declared applications. They have several series for each,
// so meter must not limit their number.
func (c *Collector) RegisterApplicationMetrics(meter metric.Meter) error {
	messages, err1 := meter.Int64ObservableCounter("quorumta_application_messages",
		metric.WithDescription("Messages accepted from an entry of applications; by application"))
	recipients, err2 := meter.Int64ObservableCounter("quorumta_application_recipients",
		metric.WithDescription("Recipients accepted from an entry of applications, before alias expansion; by application"))
	size, err3 := meter.Int64ObservableCounter("quorumta_application_bytes",
		metric.WithDescription("Size of the messages accepted from an entry of applications; by application"))
	refused, err4 := meter.Int64ObservableCounter("quorumta_application_refused",
		metric.WithDescription("Rejected and deferred senders, recipients and messages of an entry of applications: quota (any rate limit) or other; by application, reason"))
	outcomes, err5 := meter.Int64ObservableCounter("quorumta_application_outcomes",
		metric.WithDescription("Recipient outcomes of an entry of applications: delivered, deferred (per attempt), failed, removed (also dropped or sandboxed); by application, outcome"))
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for name, counts := range c.currentApplicationCounts() {
			application := attribute.String("application", name)
			only := metric.WithAttributes(application)
			with := func(key, value string) metric.ObserveOption {
				return metric.WithAttributes(application, attribute.String(key, value))
			}
			o.ObserveInt64(messages, counts.messages, only)
			o.ObserveInt64(recipients, counts.recipients, only)
			o.ObserveInt64(size, counts.bytes, only)
			o.ObserveInt64(refused, counts.refusedByQuota, with("reason", "quota"))
			o.ObserveInt64(refused, counts.refusedOtherwise, with("reason", "other"))
			o.ObserveInt64(outcomes, counts.delivered, with("outcome", "delivered"))
			o.ObserveInt64(outcomes, counts.deferred, with("outcome", "deferred"))
			o.ObserveInt64(outcomes, counts.failed, with("outcome", "failed"))
			o.ObserveInt64(outcomes, counts.removed, with("outcome", "removed"))
		}
		return nil
	}, messages, recipients, size, refused, outcomes)
	return err
}

// currentApplicationCounts returns the counters to export, including the entries that have just been applied.
func (c *Collector) currentApplicationCounts() map[string]applicationCounts {
	if c.applications.isEmpty() {
		return nil
	}
	select {
	case <-c.loaded:
		c.countPending(false)
	default:
	}
	return c.applications.snapshot()
}
