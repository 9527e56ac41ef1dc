package testenv

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// CertSpec describes a certificate. The zero value is a self-signed certificate without names. Unless Edit restricts
// its usage, a certificate is valid for both servers and clients.
type CertSpec struct {
	CommonName string
	Names      []string // subject alternative names: DNS names and IP addresses
	CA         bool     // whether it may sign certificates
	Issuer     *Cert    // nil for a self-signed certificate

	NotBefore time.Time // default: an hour before now, or before NotAfter if that has passed
	NotAfter  time.Time // default: an hour from now

	Key       crypto.Signer    // default: a new ECDSA P-256 key
	PublicKey crypto.PublicKey // certified instead of Key, as for a signing request; requires Issuer

	// Edit, if not nil, changes the template just before it is signed.
	Edit func(*x509.Certificate)
}

// Cert is a certificate with its private key.
type Cert struct {
	Leaf *x509.Certificate
	// Chain holds the DER encodings of Leaf and its intermediate CAs, without the root CA.
	Chain [][]byte
	// Key is the private key, and KeyPEM its PKCS #8 encoding. Both are nil if CertSpec.PublicKey was set.
	Key    crypto.Signer
	KeyPEM []byte
	// CertPEM is the PEM encoding of Chain.
	CertPEM []byte

	selfSigned bool
}

// SelfSignedCert returns a certificate that is its own CA. Its common name is the first of the names.
func SelfSignedCert(t testing.TB, names ...string) *Cert {
	t.Helper()
	return NewCert(t, CertSpec{CommonName: cmp.Or(names...), Names: names, CA: true})
}

// NewCA returns a root CA with the common name "CA".
func NewCA(t testing.TB) *Cert {
	t.Helper()
	return NewCert(t, CertSpec{CommonName: "CA", CA: true})
}

// NewCert returns the certificate that spec describes, with a random serial number.
func NewCert(t testing.TB, spec CertSpec) *Cert {
	t.Helper()
	c, err := spec.Build()
	if err != nil {
		t.Fatalf("create certificate: %v", err)
	}
	return c
}

// Build is like [NewCert], for goroutines that must not stop the test, such as HTTP handlers.
func (s CertSpec) Build() (*Cert, error) {
	c := &Cert{selfSigned: s.Issuer == nil}
	public := s.PublicKey
	if public == nil {
		if err := c.setKey(s.Key); err != nil {
			return nil, err
		}
		public = c.Key.Public()
	}
	template := s.template()
	issuer := cmp.Or(s.Issuer, &Cert{Leaf: template, Key: c.Key})
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.Key)
	if err != nil {
		return nil, err
	}
	c.Leaf, err = x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	c.Chain = [][]byte{der}
	if !issuer.selfSigned {
		c.Chain = append(c.Chain, issuer.Chain...)
	}
	for _, der := range c.Chain {
		c.CertPEM = append(c.CertPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return c, nil
}

// Issue returns an end-entity certificate signed by c. Its common name is the first of the names.
func (c *Cert) Issue(t testing.TB, names ...string) *Cert {
	t.Helper()
	return NewCert(t, CertSpec{CommonName: cmp.Or(names...), Names: names, Issuer: c})
}

// TLS returns the chain and the key in the form that package tls uses.
func (c *Cert) TLS() tls.Certificate {
	return tls.Certificate{Certificate: slices.Clone(c.Chain), PrivateKey: c.Key, Leaf: c.Leaf}
}

// Config returns a new TLS configuration that presents c.
func (c *Cert) Config() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{c.TLS()}}
}

// Pool returns a new pool that trusts only c.
func (c *Cert) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.Leaf)
	return pool
}

// Files writes the chain and the key to a new temporary directory and returns their paths.
func (c *Cert) Files(t testing.TB) (certFile, keyFile string) {
	t.Helper()
	dir := t.TempDir()
	certFile = filepath.Join(dir, "cert.pem")
	keyFile = filepath.Join(dir, "key.pem")
	c.Write(t, certFile, keyFile)
	return certFile, keyFile
}

// Write writes the chain and the key as PEM files. Only the owner can read a new key file.
func (c *Cert) Write(t testing.TB, certFile, keyFile string) {
	t.Helper()
	if err := os.WriteFile(certFile, c.CertPEM, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keyFile, c.KeyPEM, 0o600); err != nil {
		t.Fatal(err)
	}
}

// setKey stores key, or a new key if it is nil.
func (c *Cert) setKey(key crypto.Signer) error {
	if key == nil {
		generated, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		key = generated
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	c.Key = key
	c.KeyPEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return nil
}

func (s CertSpec) template() *x509.Certificate {
	now := time.Now()
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: s.CommonName},
		NotBefore:             s.NotBefore,
		NotAfter:              s.NotAfter,
		IsCA:                  s.CA,
		BasicConstraintsValid: true,
	}
	if s.NotAfter.IsZero() {
		template.NotAfter = now.Add(time.Hour)
	}
	if s.NotBefore.IsZero() {
		template.NotBefore = now.Add(-time.Hour)
		if template.NotAfter.Before(now) {
			template.NotBefore = template.NotAfter.Add(-time.Hour)
		}
	}
	for _, name := range s.Names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	if s.Edit != nil {
		s.Edit(template)
	}
	return template
}
