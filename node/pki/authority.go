package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/textfile"
)

// Certificate lifetimes. A node's expiry is exported as a metric and causes a warning 30 days ahead.
const (
	caLifetime          = 20 * 365 * 24 * time.Hour
	certificateLifetime = 5 * 365 * 24 * time.Hour
)

// Authority is a CA certificate with its private key.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// NewAuthority generates a CA that is valid from an hour before now.
func NewAuthority(now time.Time) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{
		SerialNumber:          randomSerial(),
		Subject:               pkix.Name{CommonName: "quorumta cluster CA"},
		NotBefore:             now.Add(-control.Backdating), // other nodes' clocks may be behind
		NotAfter:              now.Add(caLifetime),
		IsCA:                  true,
		MaxPathLenZero:        true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign the CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("internal error: cannot parse the newly created CA certificate: %w", err)
	}
	return &Authority{cert: cert, key: key}, nil
}

// LoadAuthority reads a CA certificate and key from files.
func LoadAuthority(certFile, keyFile string) (*Authority, error) {
	pair, err := textfile.LoadKeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA and its key: %w", err)
	}
	a, err := authorityFromKeyPair(pair)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", certFile, err)
	}
	return a, nil
}

// ParseAuthority parses a CA certificate and key in PEM.
func ParseAuthority(cert, key []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA and its key: %w", err)
	}
	return authorityFromKeyPair(pair)
}

// authorityFromKeyPair returns the Authority for pair, which must be a CA certificate.
func authorityFromKeyPair(pair tls.Certificate) (*Authority, error) {
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("the certificate is not a CA certificate")
	}
	return &Authority{cert: pair.Leaf, key: key}, nil
}

// PEM returns the CA certificate in PEM.
func (a *Authority) PEM() []byte { return encodePEM("CERTIFICATE", a.cert.Raw) }

// DER returns the CA certificate in DER.
func (a *Authority) DER() []byte { return a.cert.Raw }

// KeyPEM returns the CA key in PEM. Anyone who has it can create members.
func (a *Authority) KeyPEM() ([]byte, error) { return KeyPEM(a.key) }

// Fingerprint returns the SHA-256 of the CA certificate.
func (a *Authority) Fingerprint() [32]byte { return sha256.Sum256(a.cert.Raw) }

// ReadCertificate returns the first certificate in a PEM file, as DER.
func ReadCertificate(certFile string) ([]byte, error) {
	text, err := textfile.ReadPEM(certFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's CA: %w", err)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, fmt.Errorf("%s contains no certificate", certFile)
	}
	return block.Bytes, nil
}

// Sign issues a server and client certificate for key, valid for hosts (names or addresses), in PEM.
func (a *Authority) Sign(key crypto.PublicKey, subject control.Certificate, hosts []string, now time.Time) ([]byte, error) {
	t := &x509.Certificate{
		SerialNumber: randomSerial(),
		Subject:      subject.Subject(),
		NotBefore:    now.Add(-control.Backdating),
		NotAfter:     now.Add(certificateLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	addHosts(t, hosts)
	return a.sign(t, key)
}

// addHosts makes the template t valid for hosts, which are names or addresses.
func addHosts(t *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip, err := netip.ParseAddr(h); err == nil {
			t.IPAddresses = append(t.IPAddresses, ip.AsSlice())
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
}

// SignAdministrator issues a client-only certificate for an administrator, in PEM.
func (a *Authority) SignAdministrator(key crypto.PublicKey, name string, now, expires time.Time) ([]byte, error) {
	return a.sign(&x509.Certificate{
		SerialNumber: randomSerial(),
		Subject:      control.Certificate{Name: name, IsAdministrator: true}.Subject(),
		NotBefore:    now.Add(-control.Backdating),
		NotAfter:     expires,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key)
}

// sign issues a certificate from the template t, in PEM.
func (a *Authority) sign(t *x509.Certificate, key crypto.PublicKey) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign the certificate of %s: %w", t.Subject.CommonName, err)
	}
	return encodePEM("CERTIFICATE", der), nil
}

// Issue generates a key and certificate, and writes them to dir as NAME.key and NAME.pem.
func (a *Authority) Issue(dir string, subject control.Certificate, hosts []string, now time.Time) error {
	name := subject.Name
	key, err := NewKey()
	if err != nil {
		return err
	}
	cert, err := a.Sign(&key.PublicKey, subject, hosts, now)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, name+".pem"), cert, 0o644); err != nil {
		return fmt.Errorf("cannot write the certificate of %s: %w", name, err)
	}
	return WriteKey(filepath.Join(dir, name+".key"), key)
}

// Save writes ca.pem and ca.key to dir. Anyone who has the key can create members.
func (a *Authority) Save(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), a.PEM(), 0o644); err != nil {
		return fmt.Errorf("cannot write the CA certificate: %w", err)
	}
	return WriteKey(filepath.Join(dir, "ca.key"), a.key)
}

// NewKey generates an ECDSA P-256 key.
func NewKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("cannot generate a key: %w", err)
	}
	return key, nil
}

// WriteKey writes a private key with mode 0600. It fails if the file exists.
func WriteKey(path string, key crypto.Signer) error {
	text, err := KeyPEM(key)
	if err != nil {
		return fmt.Errorf("cannot encode the private key for %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// KeyPEM encodes a private key as PKCS #8 in PEM.
func KeyPEM(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return encodePEM("PRIVATE KEY", der), nil
}

// encodePEM returns der as a PEM block of the given kind.
func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// randomSerial returns a random 127-bit serial number.
func randomSerial() *big.Int {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails (crypto/rand since Go 1.24)
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b)
}

// SelfSigned returns a self-signed certificate for names, valid for 90 days. Listeners use it until a CA has
// issued one.
func SelfSigned(key *ecdsa.PrivateKey, names []string, now time.Time) (*tls.Certificate, error) {
	t := &x509.Certificate{
		SerialNumber: randomSerial(), Subject: pkix.Name{CommonName: names[0]}, DNSNames: names,
		NotBefore: now.Add(-control.Backdating), NotAfter: now.Add(90 * 24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("cannot create a certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
