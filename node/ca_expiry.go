package node

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/textfile"
)

// registerCAExpiryMetric exports the time until the cluster CA expires: the newest trusted CA, or the one at
// path before any rotation.
func registerCAExpiryMetric(m metric.Meter, rotatedCAs func() [][]byte, path string) error {
	first := lastCertificate(path)
	_, err := m.Int64ObservableGauge("quorumta_raft_authority_expiry", metric.WithUnit("s"),
		metric.WithDescription("Time until the cluster CA certificate expires"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			ca := first
			if all := rotatedCAs(); len(all) > 0 {
				ca, _ = x509.ParseCertificate(all[len(all)-1]) // on error the gauge is omitted
			}
			if ca != nil {
				o.Observe(int64(time.Until(ca.NotAfter).Seconds()))
			}
			return nil
		}))
	return err
}

// lastCertificate returns the last valid certificate in a PEM file, or nil. Read errors are reported
// elsewhere.
func lastCertificate(path string) (ca *x509.Certificate) {
	text, _ := textfile.ReadPEM(path)
	for {
		var b *pem.Block
		b, text = pem.Decode(text)
		if b == nil {
			return ca
		}
		if cert, err := x509.ParseCertificate(b.Bytes); err == nil {
			ca = cert
		}
	}
}
