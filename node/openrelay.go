package node

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/node/internal/relaycheck"
)

// registerOpenRelayMetric reports the listeners that are open relays. It evaluates the running rules and tables, so it
// does not matter how they were loaded.
func (n *node) registerOpenRelayMetric() error {
	_, err := n.telemetry.Meter("smtp").Int64ObservableGauge("quorumta_smtp_open_relay",
		metric.WithDescription("1 if any client can relay through a listener that does not set open_relay; by listener"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			f := n.running.Load()
			clients := n.smtp.Clients()
			for _, l := range f.Listeners {
				// During a reload, the rules and the file are replaced one after the other.
				intended, known := clients.Listeners[l.Name]
				var value int64
				if _, open := relaycheck.FindOpening(f, clients, &l); open && known && !intended {
					value = 1
				}
				o.Observe(value, metric.WithAttributes(attribute.String("listener", l.Name)))
			}
			return nil
		}))
	return err
}
