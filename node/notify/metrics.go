package notify

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/lazyregexp"
)

// mailAddress matches an address in a reply, which must not become part of a label.
var mailAddress = lazyregexp.New(`[^\s<>]+@[^\s<>]+`)

// registerMetrics creates the instruments.
func (n *Notifier) registerMetrics() (err error) {
	n.attempts, err = n.o.Meter.Int64Counter("quorumta_alert_notifications",
		metric.WithDescription("Attempts to send an alert notification or a heartbeat. The result is sent or failed; by channel, result"))
	if err != nil {
		return err
	}
	_, err = n.o.Meter.Int64ObservableGauge("quorumta_alert_channel_failing",
		metric.WithDescription("1 if this node has failed to notify a channel and no node has succeeded since; by channel, reply"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for channel, reply := range n.failingChannels() {
				o.Observe(1, metric.WithAttributes(attribute.String("channel", channel), attribute.String("reply", reply)))
			}
			return nil
		}))
	return err
}

// failingChannels returns the last error of each channel for which notifications are waiting.
func (n *Notifier) failingChannels() map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	failing := map[string]string{}
	for _, d := range n.settings.destinations {
		if failure := n.states[d.id()].failure; failure != "" {
			failing[d.channel] = mailAddress.ReplaceAllString(failure, "…")
		}
	}
	return failing
}

// countAttempt counts an attempt that ended with err.
func (n *Notifier) countAttempt(ctx context.Context, channel string, err error) {
	result := "sent"
	if err != nil {
		result = "failed"
	}
	n.attempts.Add(ctx, 1, metric.WithAttributes(attribute.String("channel", channel), attribute.String("result", result)))
}
