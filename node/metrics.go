package node

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/node/certs"
	"quorumta/node/reload"
)

// reloadMetrics holds the metrics of configuration reloads.
type reloadMetrics struct {
	total          metric.Int64Counter
	loadedAt       metric.Float64Gauge
	lastSuccessful metric.Int64Gauge
}

// newReloadMetrics registers the reload metrics and records the initial load.
func newReloadMetrics(m metric.Meter) (r reloadMetrics, err error) {
	var errs [3]error
	r.total, errs[0] = m.Int64Counter("quorumta_config_reloads",
		metric.WithDescription("Configuration reloads. The result is taken (applied) or refused (failed); by result"))
	r.loadedAt, errs[1] = m.Float64Gauge("quorumta_config_taken_timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time at which the active configuration was loaded"))
	r.lastSuccessful, errs[2] = m.Int64Gauge("quorumta_config_last_reload_successful",
		metric.WithDescription("1 if the last configuration reload succeeded, 0 if it failed"))
	if err := errors.Join(errs[:]...); err != nil {
		return r, err
	}
	for _, result := range []string{"taken", "refused"} {
		r.total.Add(context.Background(), 0, metric.WithAttributes(attribute.String("result", result)))
	}
	r.recordLoaded()
	return r, nil
}

// recordLoaded records that a configuration has just been applied.
func (r *reloadMetrics) recordLoaded() {
	r.loadedAt.Record(context.Background(), float64(time.Now().UnixMilli())/1000)
	r.lastSuccessful.Record(context.Background(), 1)
}

// recordReload records the result of a reload.
func (r *reloadMetrics) recordReload(succeeded bool) {
	result := "taken"
	if succeeded {
		r.recordLoaded()
	} else {
		result = "refused"
		r.lastSuccessful.Record(context.Background(), 0)
	}
	r.total.Add(context.Background(), 1, metric.WithAttributes(attribute.String("result", result)))
}

// registerMetrics registers the metrics for certificate expiry and configuration reloads.
func (n *node) registerMetrics() error {
	if err := registerExpiryMetrics(n.telemetry.Meter("smtp"), n.mailCertificates); err != nil {
		return err
	}
	if err := registerCAExpiryMetric(n.telemetry.Meter("raft"), n.cluster.Authorities, n.startConfig.Cluster.TLS.CA); err != nil {
		return err
	}
	if err := n.records.Audit.RegisterMetrics(n.telemetry.Meter("audit")); err != nil {
		return err
	}
	var err error
	n.reloadMetrics, err = newReloadMetrics(n.telemetry.Meter("config"))
	return err
}

// reloadAndRecord reloads the configuration and records the result in the metrics.
func (n *node) reloadAndRecord(q reloadRequest) error {
	if q.trigger == reload.TriggerPoll {
		return n.switchToAcceptedCopies()
	}
	err := n.reload(q.trigger, q.text)
	n.reloadMetrics.recordReload(err == nil)
	return err
}

// registerExpiryMetrics exports the time until each listed certificate expires, and the threshold of its
// alert.
func registerExpiryMetrics(m metric.Meter, list func() []api.Certificate) error {
	_, err := m.Int64ObservableGauge("quorumta_smtp_certificate_expiry", metric.WithUnit("s"),
		metric.WithDescription("Time until a listener or transport certificate expires. The label is its file or name; by certificate"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, cert := range list() {
				o.Observe(int64(time.Until(cert.Expires.Time).Seconds()), metric.WithAttributes(attribute.String("certificate", cert.Name)))
			}
			return nil
		}))
	if err != nil {
		return err
	}
	_, err = m.Int64ObservableGauge("quorumta_smtp_certificate_warning", metric.WithUnit("s"),
		metric.WithDescription("How long before its expiry a listener or transport certificate raises an alert: a sixth of its lifetime, at most 14 days; by certificate"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, cert := range list() {
				o.Observe(int64(certs.ExpiryWarningPeriod(cert.Issued.Time, cert.Expires.Time).Seconds()),
					metric.WithAttributes(attribute.String("certificate", cert.Name)))
			}
			return nil
		}))
	return err
}
