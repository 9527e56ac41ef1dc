package node

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"

	"go.opentelemetry.io/otel/metric"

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
	n.clusterCert, c.credentials, err = certs.LoadCluster(f, n.log)
	if err != nil {
		return c, err
	}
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
	return c, setup.CheckDataCA(f.DataDir, n.caFingerprint)
}

// newRegistrar returns the handler for join requests.
func (n *joinService) newRegistrar(c clusterTLS, floatingRouterIDs func() map[string]int) *setup.JoinServer {
	return &setup.JoinServer{
		Membership: enrollMembership{n}, Signer: c.credentials.Signer,
		Signers:         n.caRotator.Signers,
		IsCurrentMember: n.cluster.Admits,
		Roots: func() *x509.CertPool {
			if pool := n.cluster.AuthorityPool(); pool != nil {
				return pool
			}
			return c.mutual.ClientCAs
		},
		Template: n.templateForJoin, Prepare: n.prepareJoin, Log: n.log, Now: n.queue.Now,
		HasToken: n.hasToken, Files: n.neededFiles, Restrict: n.restrictJoinTemplate, OnJoined: n.auditJoin, SingleCopy: n.keepsSingleCopy,
		FloatingAddresses: floatingRouterIDs, ClientCAs: n.clientCAsForJoin, Relay: n.importRelayName(),
	}
}

// wireCARotator sets up certificate renewal, CA rotation and the signing of administrator certificates.
func (n *node) wireCARotator(c clusterTLS) error {
	e := &pki.Rotator{
		Node: n.cluster, Keyring: c.credentials, CurrentCertificate: func() *x509.Certificate { return n.clusterCert.Refresh().Leaf },
		ConfiguredCA: c.ca, Hosts: advertisedHosts(n.startConfig),
	}
	e.Log = n.log
	e.CertFile = n.startConfig.Cluster.TLS.Cert
	e.KeyFile = n.startConfig.Cluster.TLS.Key
	var err error
	e.Count, err = n.telemetry.Meter("raft").Int64Counter("quorumta_raft_certificate_renewals",
		metric.WithDescription("Attempts to renew this node's cluster certificate; by result"))
	e.RegisterHandlers()
	n.caRotator = e
	return err
}
