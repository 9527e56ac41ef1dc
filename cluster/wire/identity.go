package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"quorumta/cluster/control"
)

// nonMemberGrace is how long a non-member's RPC connection stays open, so that it can receive its rejection.
const nonMemberGrace = time.Second

// memberName returns the name of the member that owns the certificate, or "".
func (p *Port) memberName(cert *x509.Certificate) string {
	// Only the common name counts; the other names are hosts chosen by the requester.
	c := control.ReadCertificate(cert)
	if !p.members.isMember(c) {
		return ""
	}
	return c.Name
}

// tlsConfig returns a copy of the TLS configuration with the currently trusted CAs. Session resumption is
// disabled, so that every connection presents its certificate.
func (p *Port) tlsConfig() *tls.Config {
	c := p.o.TLS.Clone()
	c.MinVersion = tls.VersionTLS13
	c.SessionTicketsDisabled = true
	if p.o.Authorities != nil {
		if pool := NewCertPool(p.o.Authorities()); pool != nil {
			c.ClientCAs = pool
			c.RootCAs = pool
		}
	}
	return c
}

// NewCertPool returns a pool of the DER certificates, or nil if there are none.
func NewCertPool(authorities [][]byte) *x509.CertPool {
	if len(authorities) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, der := range authorities {
		if cert, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(cert)
		}
	}
	return pool
}

// findIssuer returns the DER certificate of the trusted CA that signed der, or Options.CA if none did.
func (p *Port) findIssuer(der []byte) []byte {
	if p.o.Authorities == nil {
		return p.o.CA
	}
	leaf, err := x509.ParseCertificate(der)
	for _, ca := range p.o.Authorities() {
		if parsed, parseErr := x509.ParseCertificate(ca); err == nil && parseErr == nil && leaf.CheckSignatureFrom(parsed) == nil {
			return ca
		}
	}
	return p.o.CA
}

// serverTLS returns the configuration for incoming connections. It requires a client certificate, except for
// join requests.
func (p *Port) serverTLS() *tls.Config {
	c := p.tlsConfig()
	c.NextProtos = []string{raftProtocol, callProtocol}
	c.ClientAuth = tls.RequireAndVerifyClientCert
	if p.o.Join != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if wantsToJoin(hello) {
				return p.joinTLS(), nil
			}
			return nil, nil
		}
	}
	return c
}

// dial connects to a member and performs the TLS handshake for the protocol. wrap is applied to the connection
// underneath TLS.
func (p *Port) dial(ctx context.Context, name, protocol string, wrap func(net.Conn) net.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	underlying, err := p.connect(ctx, name)
	if err != nil {
		return nil, err
	}
	underlying.countAs(p.traffic.forPeer(name), protocolKinds[protocol])
	conn := wrap(underlying)
	if p.o.TLS == nil {
		return conn, nil
	}
	c := p.tlsConfig()
	c.NextProtos = []string{protocol}
	c.ServerName = name
	// A certificate can have several names, but only its common name identifies the member.
	c.VerifyConnection = func(s tls.ConnectionState) error {
		peerIdentity := control.ReadCertificate(s.PeerCertificates[0])
		if peerIdentity.Name != name || !p.members.assignOwner(underlying, peerIdentity, s.PeerCertificates[0]) {
			return fmt.Errorf("%s presented the wrong certificate (name %q, issued %v); expected the current certificate of %s",
				underlying.dialed, peerIdentity.Name, time.Unix(peerIdentity.Issued, 0).UTC(), name)
		}
		return nil
	}
	secure := tls.Client(conn, c)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("the TLS handshake with %s at %s failed: %w", name, underlying.dialed, err)
	}
	return secure, nil
}

// LocalIdentity returns the identity in the certificate that config presents, or the zero value if config is nil.
func LocalIdentity(config *tls.Config) (c control.Certificate, err error) {
	if config == nil {
		return c, nil
	}
	pair, err := serverCertificate(config, &tls.ClientHelloInfo{})
	if err != nil {
		return c, err
	}
	leaf := pair.Leaf
	if leaf == nil {
		if len(pair.Certificate) == 0 {
			return c, errors.New("this node has no cluster certificate")
		}
		leaf, err = x509.ParseCertificate(pair.Certificate[0])
		if err != nil {
			return c, err
		}
	}
	return control.ReadCertificate(leaf), nil
}
