package node

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/node/internal/relaycheck"
)

// registerOpenRelayMetric reports the listeners that are open relays, or trust a mistyped network. It evaluates the
// running rules and tables, so it does not matter how they were loaded.
func (n *node) registerOpenRelayMetric() error {
	meter := n.telemetry.Meter("smtp")
	openRelay, err1 := meter.Int64ObservableGauge("quorumta_smtp_open_relay",
		metric.WithDescription("1 if any client can relay through a listener that does not set open_relay; by listener"))
	mistyped, err2 := meter.Int64ObservableGauge("quorumta_smtp_mistyped_network",
		metric.WithDescription("1 if the public addresses on both sides of a private network can relay, as with 172.0.0.0/8; by listener, network"))
	_, err3 := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		f := n.running.Load()
		clients := n.smtp.Clients()
		for _, l := range f.Listeners {
			// During a reload, the rules and the file are replaced one after the other.
			intended, known := clients.Listeners[l.Name]
			listener := attribute.String("listener", l.Name)
			var value int64
			switch _, open := relaycheck.FindOpening(f, clients, &l); {
			case !known || intended:
			case open:
				value = 1
			default:
				for _, network := range relaycheck.MistypedNetworks(f, clients, &l) {
					o.ObserveInt64(mistyped, 1, metric.WithAttributes(listener, attribute.Stringer("network", network.Private)))
				}
			}
			o.ObserveInt64(openRelay, value, metric.WithAttributes(listener))
		}
		return nil
	}, openRelay, mistyped)
	return errors.Join(err1, err2, err3)
}
