// Package authority is the cluster's certificate authority: it signs the
// certificates by which nodes and administrators know each other.
package authority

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
	"quorumta/internal/system/textfile"
)

// How long certificates live. The CA outlives what it signs; a node's expiry
// is a metric and a warning 30 days ahead.
const (
	authorityLife   = 20 * 365 * 24 * time.Hour
	certificateLife = 5 * 365 * 24 * time.Hour
)

// Administrator is the name in the certificate that init writes for the admin port.
// No node may have it.
const Administrator = control.FirstAdministrator

// Authority can sign.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// New draws a new authority, valid from an hour before now.
func New(now time.Time) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: "quorumta cluster CA"},
		NotBefore:             now.Add(-control.Backdating), // the other nodes' clocks may be behind
		NotAfter:              now.Add(authorityLife),
		IsCA:                  true,
		MaxPathLenZero:        true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("sign the CA: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the CA: %w", err)
	}
	return &Authority{cert: cert, key: key}, nil
}

// Load reads the authority's certificate and key.
func Load(certFile, keyFile string) (*Authority, error) {
	pair, err := textfile.KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's CA and its key: %w", err)
	}
	a, err := of(pair)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", certFile, err)
	}
	return a, nil
}

// Parse reads the authority's certificate and key from PEM.
func Parse(cert, key []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("read the CA and its key: %w", err)
	}
	return of(pair)
}

func of(pair tls.Certificate) (*Authority, error) {
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("not a CA certificate")
	}
	return &Authority{cert: pair.Leaf, key: key}, nil
}

// PEM is the authority's certificate.
func (a *Authority) PEM() []byte { return encode("CERTIFICATE", a.cert.Raw) }

// DER is the authority's certificate.
func (a *Authority) DER() []byte { return a.cert.Raw }

// KeyPEM is the authority's key: whoever has it can make members.
func (a *Authority) KeyPEM() ([]byte, error) { return KeyPEM(a.key) }

// Fingerprint is the SHA-256 of the authority's certificate.
func (a *Authority) Fingerprint() [32]byte { return sha256.Sum256(a.cert.Raw) }

// ReadCertificate is the first certificate in a PEM file, DER.
func ReadCertificate(certFile string) ([]byte, error) {
	text, err := textfile.ReadPEM(certFile)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's CA: %w", err)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, fmt.Errorf("%s holds no certificate", certFile)
	}
	return block.Bytes, nil
}

// Sign makes a certificate, in PEM, of the public key: as server and as
// client, valid for the hosts (names or addresses).
func (a *Authority) Sign(key crypto.PublicKey, who control.Certificate, hosts []string, now time.Time) ([]byte, error) {
	t := &x509.Certificate{
		SerialNumber: serial(),
		Subject:      who.Subject(),
		NotBefore:    now.Add(-control.Backdating),
		NotAfter:     now.Add(certificateLife),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, h := range hosts {
		if ip, err := netip.ParseAddr(h); err == nil {
			t.IPAddresses = append(t.IPAddresses, ip.AsSlice())
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return a.sign(t, key)
}

// SignPerson makes a certificate, in PEM, by which an administrator comes in until it
// expires. It is nobody's as a server.
func (a *Authority) SignPerson(key crypto.PublicKey, name string, now, expires time.Time) ([]byte, error) {
	return a.sign(&x509.Certificate{
		SerialNumber: serial(),
		Subject:      control.Certificate{Name: name, Person: true}.Subject(),
		NotBefore:    now.Add(-control.Backdating),
		NotAfter:     expires,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key)
}

func (a *Authority) sign(t *x509.Certificate, key crypto.PublicKey) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", t.Subject.CommonName, err)
	}
	return encode("CERTIFICATE", der), nil
}

// Issue draws a key and writes NAME.pem and NAME.key into the folder.
func (a *Authority) Issue(dir string, who control.Certificate, hosts []string, now time.Time) error {
	name := who.Name
	key, err := NewKey()
	if err != nil {
		return err
	}
	cert, err := a.Sign(&key.PublicKey, who, hosts, now)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, name+".pem"), cert, 0o644); err != nil {
		return fmt.Errorf("write the certificate of %s: %w", name, err)
	}
	return WriteKey(filepath.Join(dir, name+".key"), key)
}

// Save writes ca.pem and ca.key into the folder. Whoever has the key can make
// members.
func (a *Authority) Save(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), a.PEM(), 0o644); err != nil {
		return fmt.Errorf("write the CA: %w", err)
	}
	return WriteKey(filepath.Join(dir, "ca.key"), a.key)
}

// NewKey draws a key.
func NewKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return key, nil
}

// WriteKey writes a private key that its owner alone may read. It overwrites
// nothing.
func WriteKey(path string, key crypto.Signer) error {
	text, err := KeyPEM(key)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// KeyPEM is a private key in PEM.
func KeyPEM(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return encode("PRIVATE KEY", der), nil
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// serial is 127 random bits.
func serial() *big.Int {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails (crypto/rand since Go 1.24)
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b)
}

// Unsigned is a certificate for names that nobody but its own key has signed, good for 90 days:
// for listeners that wait for a better one.
func Unsigned(key *ecdsa.PrivateKey, names []string, now time.Time) (*tls.Certificate, error) {
	t := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: names[0]}, DNSNames: names,
		NotBefore: now.Add(-control.Backdating), NotAfter: now.Add(90 * 24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
