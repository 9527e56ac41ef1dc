package pki

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"quorumta/cluster/control"
)

// maxCommonNameLength is the maximum length of a common name (RFC 5280, appendix A.1).
const maxCommonNameLength = 64

// NewMailCertificate returns a self-signed certificate for a node's listeners and its key, in PEM. hosts holds the
// node's host name, followed by other names or addresses.
//
// The key grants no access to the cluster. The certificate is not a CA, so a client that trusts it trusts no other
// name. It has no key usage extension, because older versions of OpenSSL do not consider a certificate self-signed
// if that extension forbids signing certificates.
func NewMailCertificate(hosts []string, now time.Time) (cert, key []byte, err error) {
	private, err := NewKey()
	if err != nil {
		return nil, nil, err
	}
	t := &x509.Certificate{
		SerialNumber:          randomSerial(),
		Subject:               control.Certificate{Name: "mx"}.Subject(),
		NotBefore:             now.Add(-control.Backdating),
		NotAfter:              now.Add(caLifetime), // nothing renews it, because clients may have pinned it
		BasicConstraintsValid: true,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if len(hosts[0]) <= maxCommonNameLength {
		t.Subject.CommonName = hosts[0]
	}
	t.Subject.SerialNumber = t.SerialNumber.Text(16) // clients find a trusted certificate by its subject, and nodes may share a name
	addHosts(t, hosts)
	der, err := x509.CreateCertificate(rand.Reader, t, t, &private.PublicKey, private)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create the certificate of %s: %w", hosts[0], err)
	}
	key, err = KeyPEM(private)
	return encodePEM("CERTIFICATE", der), key, err
}

// IsGenerated reports whether cert has the subject of a certificate that a node has generated.
func IsGenerated(cert *x509.Certificate) bool {
	return slices.Equal(cert.Subject.Organization, control.Certificate{}.Subject().Organization)
}

// NewRSAMailCertificate returns a self-signed certificate with the names and validity of original, and its new RSA key,
// in PEM.
func NewRSAMailCertificate(original *x509.Certificate) (cert, key []byte, err error) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot generate an RSA key: %w", err)
	}
	t := &x509.Certificate{
		SerialNumber:          randomSerial(),
		Subject:               original.Subject,
		DNSNames:              original.DNSNames,
		IPAddresses:           original.IPAddresses,
		NotBefore:             original.NotBefore,
		NotAfter:              original.NotAfter,
		BasicConstraintsValid: true,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	t.Subject.SerialNumber = t.SerialNumber.Text(16) // a client may trust both certificates
	der, err := x509.CreateCertificate(rand.Reader, t, t, &private.PublicKey, private)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create an RSA certificate: %w", err)
	}
	key, err = KeyPEM(private)
	return encodePEM("CERTIFICATE", der), key, err
}
