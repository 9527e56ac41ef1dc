package throughput

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// SubmissionSetup holds the files and credentials shared by the relays and their clients. It is safe for concurrent use.
type SubmissionSetup struct {
	// Dir contains the tables, the certificate and the user list. All but the secrets are world-readable.
	Dir string

	roots   *x509.CertPool
	clients atomic.Int64
}

const (
	// certificateHost is the name in the certificate.
	certificateHost = "relay.bench.example"
	// userCount is the number of accounts.
	userCount = 1000
)

// NewSubmissionSetup writes the site's files into the existing directory dir.
func NewSubmissionSetup(dir string) (*SubmissionSetup, error) {
	s := &SubmissionSetup{Dir: dir, roots: x509.NewCertPool()}
	if err := errors.Join(s.writeCertificate(), s.writeUsers(), s.writeTables()); err != nil {
		return nil, fmt.Errorf("write the files shared by the relays: %w", err)
	}
	return s, nil
}

// Cert returns the path of the certificate.
func (s *SubmissionSetup) Cert() string { return filepath.Join(s.Dir, "relay.pem") }

// Key returns the path of the certificate's key, which only its owner can read.
func (s *SubmissionSetup) Key() string { return filepath.Join(s.Dir, "relay.key") }

// Users returns the path of the user names and password hashes, which only its owner can read.
func (s *SubmissionSetup) Users() string { return filepath.Join(s.Dir, "users") }

// accountName and password return the credentials of the nth account.
func accountName(n int64) string     { return fmt.Sprintf("user%d@bench.example", n%userCount) }
func accountPassword(n int64) string { return fmt.Sprintf("secret %d", n%userCount) }

// writeUsers writes the accounts with a fast hash that both servers support. A slow hash would only measure
// which server caches passwords.
func (s *SubmissionSetup) writeUsers() error {
	var b strings.Builder
	for n := range int64(userCount) {
		salt := make([]byte, 8)
		_, _ = rand.Read(salt) // it never fails
		sum := sha512.Sum512(append([]byte(accountPassword(n)), salt...))
		fmt.Fprintf(&b, "%s:{SSHA512}%s\n", accountName(n), base64.StdEncoding.EncodeToString(append(sum[:], salt...)))
	}
	return os.WriteFile(s.Users(), []byte(b.String()), 0o600)
}

// writeCertificate writes a self-signed certificate and its key, and trusts it for clients.
func (s *SubmissionSetup) writeCertificate() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	now := time.Now()
	c := &x509.Certificate{SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: certificateHost}, DNSNames: []string{certificateHost},
		IsCA: true, BasicConstraintsValid: true, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(30 * 24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	s.roots.AppendCertsFromPEM(cert)
	return errors.Join(os.WriteFile(s.Cert(), cert, 0o644),
		os.WriteFile(s.Key(), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// clientTLS returns the clients' TLS configuration. It has no session cache, so every handshake is a full one.
func (s *SubmissionSetup) clientTLS() *tls.Config {
	return &tls.Config{ServerName: certificateHost, RootCAs: s.roots, MinVersion: tls.VersionTLS12}
}
