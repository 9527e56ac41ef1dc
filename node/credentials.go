package node

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin"
	"quorumta/cluster/control"
	"quorumta/node/certs"
	"quorumta/node/pki"
	"quorumta/node/setup"
)

// clusterTLS holds the keyring and TLS settings that a starting node has loaded.
type clusterTLS struct {
	credentials *pki.Keyring
	// mutual is used on both sides of a connection. ca is the configured CA certificate in DER.
	mutual *tls.Config
	ca     []byte
}

// openCredentials loads the node's certificate, key and CA, and checks that the data directory belongs to that
// CA.
func (n *node) openCredentials() (c clusterTLS, err error) {
	f := n.startConfig
	c.credentials, err = pki.OpenKeyring(f.DataDir, f.Cluster.TLS.CA, f.Cluster.TLS.CAKey)
	if errors.Is(err, pki.ErrCredentialsDamaged) {
		n.log.Error("stored cluster credentials are damaged; using the certificate from cluster.tls (issue a new one if other nodes reject it)", "error", err)
	} else if err != nil {
		return c, err
	}
	settings := f.Cluster.TLS
	n.clusterCert, err = certs.Load(settings.Cert, settings.Key, n.log)
	if err != nil && c.credentials.FinishInstall(settings.Cert, settings.Key) {
		n.clusterCert, err = certs.Load(settings.Cert, settings.Key, n.log)
	}
	if err != nil {
		return c, err
	}
	n.clusterCert.Substitute = c.credentials.EffectiveCertificate
	if err := n.registerNodeExpiryMetric(); err != nil {
		return c, err
	}
	c.mutual, err = n.clusterCert.MutualTLSConfig(f.Cluster.TLS.CA)
	if err != nil {
		return c, err
	}
	c.ca, err = pki.ReadCertificate(f.Cluster.TLS.CA)
	if err != nil {
		return c, err
	}
	n.caFingerprint = sha256.Sum256(c.ca)
	n.adminOptions = admin.Options{Socket: f.Admin.Socket, Listen: f.Admin.Listen, TLS: c.mutual, Log: n.log}
	return c, setup.CheckDataCA(f.DataDir, n.caFingerprint)
}

// newRegistrar returns the handler for join requests.
func (n *node) newRegistrar(c clusterTLS) *setup.JoinServer {
	return &setup.JoinServer{
		Membership: enrollMembership{n}, Signer: c.credentials.Signer,
		Signers:         func(ctx context.Context) []string { return n.caRotator.Signers(ctx) },
		IsCurrentMember: func(cert control.Certificate) bool { return n.cluster.Admits(cert) },
		Roots: func() *x509.CertPool {
			if pool := n.cluster.AuthorityPool(); pool != nil {
				return pool
			}
			return c.mutual.ClientCAs
		},
		Template: n.templateForJoin, Prepare: n.prepareJoin, Log: n.log, Now: n.agreedTime,
		HasToken: n.hasToken, Files: n.neededFiles, Restrict: n.restrictJoinTemplate, OnJoined: n.auditJoin, SingleCopy: n.keepsSingleCopy,
		FloatingAddresses: n.floatingRouterIDs, ClientCAs: n.clientCAsForJoin,
	}
}

// wireCARotator sets up certificate renewal, CA rotation and the signing of administrator certificates.
func (n *node) wireCARotator(c clusterTLS) error {
	e := &pki.Rotator{Node: n.cluster, Keyring: c.credentials, CurrentCertificate: func() *x509.Certificate { return n.clusterCert.Refresh().Leaf }, ConfiguredCA: c.ca, Hosts: advertisedHosts(n.startConfig)}
	e.Log = n.log
	e.CertFile = n.startConfig.Cluster.TLS.Cert
	e.KeyFile = n.startConfig.Cluster.TLS.Key
	var err error
	e.Count, err = n.telemetry.Meter("raft").Int64Counter("quorumta_raft_certificate_renewals",
		metric.WithDescription("Attempts to renew this node's cluster certificate; by result"))
	e.RegisterHandlers()
	n.caRotator = e
	n.adminOptions.Authority = admin.Authority{Sign: e.Sign, CA: e.NewestCA, Rotate: e.Rotate, Renew: e.Renew, Signers: e.Signers}
	return err
}
