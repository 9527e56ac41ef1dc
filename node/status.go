package node

import (
	"crypto/tls"
	"os/exec"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery/site"
	"quorumta/node/certs"
	"quorumta/node/sandbox"
)

// localStatus returns this node's readiness, certificates, tokens and configuration state for the cluster status.
func (n *node) localStatus() api.LocalStatus {
	clusterCert := api.Certificate{Name: api.ClusterCertificate, Expires: api.Time{Time: n.clusterCert.Expires()}, Error: n.caRotator.LastError()}
	out := api.LocalStatus{Certificates: []api.Certificate{clusterCert}, Tokens: n.oauthTokens.List(), Configuration: n.configurationStatus()}
	out.Certificates = append(out.Certificates, n.mailCertificates()...)
	out.Presented = n.presentedCertificates()
	out.Configuration.TLSKeys = n.neededTLSKeys()
	out.FallbackMessages = n.fallback.Len()
	out.FallbackError = n.fallbackGate.fallbackProblem()
	out.Survival = n.fallbackGate.survivalStatus()
	out.Silent = n.silence.IsActive()
	out.AwaitsSecondZone = n.cluster.AwaitsSecondZone()
	out.FloatingAddresses = n.floatingAddress.Status()
	if p := n.readiness.Check(); p != nil {
		out.NotReady = &api.NotReady{Reason: string(p.Reason), Detail: p.Detail}
		out.FallbackReady = n.fallbackGate.usesFallback() && n.checkFallbackReady() == nil
	}
	return out
}

// tlsKeys is the result of config.File.NeededTLSKeys for one configuration.
type tlsKeys struct {
	file *config.File
	set  map[string]bool
}

// neededTLSKeys returns api.Configuration.TLSKeys. It is cached, because it takes a pass over all settings.
func (n *node) neededTLSKeys() map[string]bool {
	f := n.runningConfig.Load()
	cached := n.tlsKeys.Load()
	if cached == nil || cached.file != f {
		cached = &tlsKeys{f, f.NeededTLSKeys()}
		n.tlsKeys.Store(cached)
	}
	return cached.set
}

// wireACME creates the manager of ACME certificates.
func (n *node) wireACME() error {
	orders, err := n.telemetry.Meter("smtp").Int64Counter("quorumta_smtp_certificate_orders",
		metric.WithDescription("ACME certificate orders. The result is signed or failed; by result"))
	if err != nil {
		return err
	}
	n.acmeCerts, err = certs.NewACMEManager(certs.ACMEOptions{
		Node: n.cluster, IsSilent: n.isSilent, DataDir: n.startConfig.DataDir, Listen: n.startConfig.TLS.ACME,
		Log: n.log, Orders: orders, Commands: &certs.Commands{Start: n.startCommand},
	}, n.startConfig.ACME)
	return err
}

// startCommand starts cmd as the node's user, without its privileges.
func (n *node) startCommand(cmd *exec.Cmd) error {
	account, err := sandbox.CommandAccount(n.runningConfig.Load(), cmd.Args)
	if err != nil {
		return err
	}
	return account.Start(cmd, false)
}

// attachClientCertificates gives the transports of f the ACME certificates that they name.
func (n *node) attachClientCertificates(f *config.File, transports map[string]site.Transport) {
	for _, t := range f.Transports {
		if t.SMTP != nil && t.SMTP.TLS.Certificate != "" {
			transports[t.Name].Egress.TLS.Managed = func() (*tls.Certificate, error) { return n.acmeCerts.ClientCertificate(t.SMTP.TLS.Certificate) }
		}
	}
}
