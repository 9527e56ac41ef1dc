package node

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/node/keys/certificate"
)

// reloads tells of the configuration: what became of its reloads, and when the one
// was taken that holds.
type reloads struct {
	total metric.Int64Counter
	taken metric.Float64Gauge
	well  metric.Int64Gauge
}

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

// holds notes that the configuration as it was just read is the one that counts.
func (r *reloads) holds() {
	r.taken.Record(context.Background(), float64(time.Now().UnixMilli())/1000)
	r.well.Record(context.Background(), 1)
}

// count counts a reload.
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

// watch makes the metrics of what the node was given: configuration and certificates.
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

// reloadCounted reloads, and counts whether the file was taken; it fails where the old one stays.
func (n *node) reloadCounted() error {
	err := n.reload()
	n.reloads.count(err == nil)
	return err
}

// watchCertificates tells how long the listeners' certificates hold, as they are shown
// now.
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
