package main_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/smtp"
	"strings"
	"testing"

	"quorumta/bench/proc"
	"quorumta/node/keys/acme/acmetest"
)

// presentedCertificate returns the certificate that a listener presents, or an empty one if the connection
// fails.
func presentedCertificate(t *testing.T, address string) *x509.Certificate {
	t.Helper()
	c, err := smtp.Dial(address)
	if err != nil {
		return &x509.Certificate{}
	}
	defer func() { _ = c.Close() }()
	if err := c.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil {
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
		ca.Lead(t, fmt.Sprintf("mx%d.corp.example", i+1), fmt.Sprintf("127.0.0.%d", i+1))
	}
	ca.Lead(t, "elsewhere.corp.example", "127.0.0.9")
	c := startCluster(t, proc.Options{Nodes: 3, Edit: func(node string, config []byte) []byte {
		text := replaceOnce(t, string(config), "key: mx.key}", fmt.Sprintf("key: mx.key, acme: {http: '127.0.0.%s:%d'}}", node[1:], ca.HTTP))
		text = replaceOnce(t, text, "tls: offer,", "tls: offer, certificate: public,")
		return fmt.Appendf([]byte(text), `acme:
  directory: %s
  terms: accepted
  ca: %s
  certificates:
    - {name: public, names: [mx1.corp.example, mx2.corp.example, mx3.corp.example]}
    - {name: other, names: [elsewhere.corp.example]}
`, ca.Directory, ca.Roots)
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
	if err := submit(c.Nodes[0].SMTP, "a@corp.example", "b@corp.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Errorf("submit() = %v, want the message accepted", err)
	}
}
