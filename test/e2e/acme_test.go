package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/smtp"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/node/certs/acmetest"
	"quorumta/smtp/smtptest"
)

// presentedCertificate returns the certificate that a listener presents, or an empty one if the connection
// fails.
func presentedCertificate(t *testing.T, address string) *x509.Certificate {
	t.Helper()
	return presentedCertificateFor(t, address, "")
}

// presentedCertificateFor is like presentedCertificate for a client that requests a host name.
func presentedCertificateFor(t *testing.T, address, name string) *x509.Certificate {
	t.Helper()
	c, err := smtp.Dial(address)
	if err != nil {
		return &x509.Certificate{}
	}
	defer func() { _ = c.Close() }()
	if err := c.StartTLS(&tls.Config{InsecureSkipVerify: true, ServerName: name}); err != nil {
		t.Fatal(err)
	}
	state, _ := c.TLSConnectionState()
	return state.PeerCertificates[0]
}

// An ACME CA issues one certificate, which all nodes present. A certificate that cannot be issued is reported
// and does not stop mail.
func TestNodesShareACertificate(t *testing.T) {
	t.Parallel()
	ca := acmetest.Start(t)
	for i := range 3 {
		ca.SetAddress(t, fmt.Sprintf("mx%d.corp.example", i+1), fmt.Sprintf("127.0.0.%d", i+1))
	}
	ca.SetAddress(t, "elsewhere.corp.example", "127.0.0.9")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(node string, config []byte) []byte {
		text := replaceOnce(t, string(config), "key: mx.key}", fmt.Sprintf("key: mx.key, acme: {http: '127.0.0.%s:%d'}}", node[1:], ca.HTTPPort))
		text = replaceOnce(t, text, "tls: offer,", "tls: offer, certificate: public,")
		return fmt.Appendf([]byte(text), `acme:
  directory: %s
  terms: accepted
  ca: %s
  certificates:
    - {name: public, names: [mx1.corp.example, mx2.corp.example, mx3.corp.example]}
    - {name: other, names: [elsewhere.corp.example]}
`, ca.DirectoryURL, ca.RootsFile)
	}})
	waitFor(t, "all nodes to present the same ACME certificate", func(context.Context) bool {
		first := presentedCertificate(t, c.Nodes[0].SMTP)
		for _, n := range c.Nodes {
			if x := presentedCertificate(t, n.SMTP); !x.Equal(first) || !strings.Contains(x.Issuer.CommonName, "Pebble") {
				return false
			}
		}
		return len(first.DNSNames) == 3
	})
	waitFor(t, "the ACME failure to be reported", func(context.Context) bool {
		for _, n := range status(t, c.Nodes[1].Config).Nodes {
			for _, x := range n.Certificates {
				if x.Name == "other" && strings.Contains(x.Error, "elsewhere.corp.example") {
					return true
				}
			}
		}
		return false
	})
	if err := testSubmit(c.Nodes[0].SMTP, "a@corp.example", "b@corp.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Errorf("submit() = %v, want the message accepted", err)
	}
}

// A node that no CA can reach obtains a certificate through DNS updates, presents it to the next hop, and replaces
// it when the CA changes.
func TestCertificateThroughDNS(t *testing.T) {
	t.Parallel()
	ns := acmetest.StartNameServer(t)
	first, second := acmetest.StartWith(t, ns.Address), acmetest.StartWith(t, ns.Address)
	hop, presented := hopThatRequestsCertificates(t)
	section := func(ca *acmetest.CA) string {
		return fmt.Sprintf("acme: {directory: '%s', terms: accepted, ca: %s, dns: {server: '%s', key_file: %s, wait: 0s}, certificates: [{name: public, names: [mx.corp.example]}]}\n",
			ca.DirectoryURL, ca.RootsFile, ns.Address, ns.KeyFile)
	}
	var base string
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: hop, Edit: func(_ string, config []byte) []byte {
		base = replaceOnce(t, string(config), "tls: offer,", "tls: offer, certificate: public,") +
			"transports: [{name: smtp, smtp: {tls: {certificate: public}}}]\n"
		return []byte(base + section(first))
	}}).Nodes[0]
	awaitCertificate := func(other *x509.Certificate) (x *x509.Certificate) {
		waitFor(t, "a new ACME certificate", func(context.Context) bool {
			x = presentedCertificate(t, n.SMTP)
			return strings.Contains(x.Issuer.CommonName, "Pebble") && x.Issuer.CommonName != other.Issuer.CommonName
		})
		return x
	}
	issued := awaitCertificate(&x509.Certificate{})
	if err := testSubmit(n.SMTP, "a@corp.example", "b@else.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the delivery and its key exchange in the log", func(context.Context) bool {
		count, _ := n.CountInLog(`"key_exchange":"X25519MLKEM768"`)
		return count > 0
	})
	if !issued.Equal(presented.Load()) {
		t.Error("the next hop did not see the ACME certificate")
	}
	if err := errors.Join(os.WriteFile(n.Config, []byte(base+section(second)), 0o600), n.Signal(syscall.SIGHUP)); err != nil {
		t.Fatal(err)
	}
	renewed := awaitCertificate(issued)
	if string(renewed.RawSubjectPublicKeyInfo) != string(issued.RawSubjectPublicKeyInfo) {
		t.Error("the new certificate has another key, which breaks TLSA records")
	}
	rotating := replaceOnce(t, section(first), "name: public,", "name: public, rotate_key: true,")
	if err := errors.Join(os.WriteFile(n.Config, []byte(base+rotating), 0o600), n.Signal(syscall.SIGHUP)); err != nil {
		t.Fatal(err)
	}
	if string(awaitCertificate(renewed).RawSubjectPublicKeyInfo) == string(issued.RawSubjectPublicKeyInfo) {
		t.Error("rotate_key has kept the key")
	}
}

// hopThatRequestsCertificates starts an SMTP server, and returns its address and the last client certificate.
func hopThatRequestsCertificates(t *testing.T) (string, *atomic.Pointer[x509.Certificate]) {
	t.Helper()
	presented := new(atomic.Pointer[x509.Certificate])
	hop := &smtptest.NextHop{TLS: testenv.SelfSignedCert(t, "hop.example").Config()}
	hop.TLS.ClientAuth = tls.RequireAnyClientCert
	hop.TLS.VerifyConnection = func(c tls.ConnectionState) error {
		presented.Store(c.PeerCertificates[0])
		return nil
	}
	return hop.Start(t), presented
}
