package node

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/node/keys/certificate"
)

// reloadMetrics holds the metrics of configuration reloads.
type reloads struct {
	total metric.Int64Counter
	taken metric.Float64Gauge
	well  metric.Int64Gauge
}

// newReloadMetrics registers the reload metrics and records the initial load.
func newReloads(m metric.Meter) (r reloads, err error) {
	var errs [3]error
	r.total, errs[0] = m.Int64Counter("quorumta_config_reloads",
		metric.WithDescription("Configuration reloads. The result is taken (applied) or refused (failed); by result"))
	r.taken, errs[1] = m.Float64Gauge("quorumta_config_taken_timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time at which the active configuration was loaded"))
	r.well, errs[2] = m.Int64Gauge("quorumta_config_last_reload_successful",
		metric.WithDescription("1 if the last configuration reload succeeded, 0 if it failed"))
	if err := errors.Join(errs[:]...); err != nil {
		return r, err
	}
	for _, result := range []string{"taken", "refused"} {
		r.total.Add(context.Background(), 0, metric.WithAttributes(attribute.String("result", result)))
	}
	r.holds()
	return r, nil
}

// recordLoaded records that a configuration has just been applied.
func (r *reloads) holds() {
	r.taken.Record(context.Background(), float64(time.Now().UnixMilli())/1000)
	r.well.Record(context.Background(), 1)
}

// recordReload records the result of a reload.
func (r *reloads) count(taken bool) {
	result := "taken"
	if taken {
		r.holds()
	} else {
		result = "refused"
		r.well.Record(context.Background(), 0)
	}
	r.total.Add(context.Background(), 1, metric.WithAttributes(attribute.String("result", result)))
}

// registerMetrics registers the metrics for certificate expiry and configuration reloads.
func (n *node) watch() error {
	if err := watchCertificates(n.telemetry.Meter("smtp"), n.shown); err != nil {
		return err
	}
	if err := watchAuthority(n.telemetry.Meter("raft"), n.cluster.Authorities, n.file.Cluster.TLS.CA); err != nil {
		return err
	}
	var err error
	n.reloads, err = newReloads(n.telemetry.Meter("config"))
	return err
}

// reloadAndRecord reloads the configuration and records the result in the metrics.
func (n *node) reloadCounted() error {
	err := n.reload()
	n.reloads.count(err == nil)
	return err
}

// registerListenerExpiryMetric exports the time until each listener certificate expires.
func watchCertificates(m metric.Meter, c certificate.Listeners) error {
	_, err := m.Int64ObservableGauge("quorumta_smtp_certificate_expiry", metric.WithUnit("s"),
		metric.WithDescription("Time until a listener certificate expires. The label is its file or name; by certificate"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, one := range c.List() {
				o.Observe(int64(time.Until(one.Expires.Time).Seconds()), metric.WithAttributes(attribute.String("certificate", one.Name)))
			}
			return nil
		}))
	return err
}
