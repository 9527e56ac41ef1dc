package node

import (
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/admin/api"
	"quorumta/node/keys/acme"
)

// localStatus returns this node's readiness, certificates, tokens and configuration state for the cluster status.
func (n *node) localStatus() api.LocalStatus {
	inside := api.Certificate{Name: api.ClusterCertificate, Expires: api.Time{Time: n.clusterCert.Expires()}, Error: n.authority.Failed()}
	out := api.LocalStatus{Certificates: []api.Certificate{inside}, Tokens: n.tokens.List(), Configuration: n.pushes.Own()}
	out.Certificates = append(out.Certificates, n.listenerCerts.List()...)
	if p := n.readiness.Check(); p != nil {
		out.NotReady = &api.NotReady{Reason: string(p.Reason), Detail: p.Detail}
	}
	return out
}

// wireACME creates the manager of ACME certificates.
func (n *node) wireACME() error {
	orders, err := n.telemetry.Meter("smtp").Int64Counter("quorumta_smtp_certificate_orders",
		metric.WithDescription("ACME certificate orders. The result is signed or failed; by result"))
	if err != nil {
		return err
	}
	n.acmeCerts, err = acme.New(acme.Options{Node: n.cluster, Data: n.file.Data, Listen: n.file.TLS.ACME, Log: n.log, Orders: orders}, n.file.ACME)
	return err
}
