package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/node/pki"
)

// The files in the data directory that hold the RSA certificate and its key.
const (
	rsaCertFile = "mx-rsa.pem"
	rsaKeyFile  = "mx-rsa.key"
)

// rsaFallback supplies an RSA counterpart of a generated certificate, for clients that cannot use ECDSA. Generating
// an RSA key is slow, so it is put off until such a client connects. The pair is stored, because clients may pin it.
type rsaFallback struct {
	dir string
	log *slog.Logger

	mu sync.Mutex // guards all below
	// pair returns the counterpart of model, or nil if it cannot be created.
	original *x509.Certificate
	pair     func() *tls.Certificate
}

// get returns the RSA counterpart of a generated certificate, which it loads or creates on first use. It returns nil
// for an RSA certificate and for one that an administrator has supplied.
func (f *rsaFallback) get(original *x509.Certificate) *tls.Certificate {
	if original.PublicKeyAlgorithm == x509.RSA || !pki.IsGenerated(original) {
		return nil
	}
	f.mu.Lock()
	if !original.Equal(f.original) {
		f.original = original
		f.pair = sync.OnceValue(func() *tls.Certificate { return f.loadOrCreate(original) })
	}
	pair := f.pair
	f.mu.Unlock()
	return pair()
}

// loadOrCreate returns the stored pair if it is the counterpart of original, and otherwise generates and stores a new
// one. It returns nil if none can be generated.
func (f *rsaFallback) loadOrCreate(original *x509.Certificate) *tls.Certificate {
	certPath := filepath.Join(f.dir, rsaCertFile)
	keyPath := filepath.Join(f.dir, rsaKeyFile)
	if stored, err := textfile.LoadKeyPair(certPath, keyPath); err == nil && isCounterpart(stored.Leaf, original) {
		return &stored
	}
	var pair tls.Certificate
	cert, key, err := pki.NewRSAMailCertificate(original)
	if err == nil {
		pair, err = tls.X509KeyPair(cert, key)
	}
	if err != nil {
		f.log.Error("failed to generate a certificate for clients that support only RSA", "error", err)
		return nil
	}
	if err := errors.Join(fileutil.ReplaceAtomically(keyPath, key), fileutil.ReplaceAtomically(certPath, cert)); err != nil {
		f.log.Error("failed to store the RSA certificate; it will change at the next restart", "file", certPath, "error", err)
		return &pair
	}
	f.log.Info("generated a certificate for clients that support only RSA", "file", certPath)
	return &pair
}

// isCounterpart reports whether two certificates have the same names and expiry time.
func isCounterpart(a, b *x509.Certificate) bool {
	return a.NotAfter.Equal(b.NotAfter) && slices.Equal(a.DNSNames, b.DNSNames) && slices.EqualFunc(a.IPAddresses, b.IPAddresses, net.IP.Equal)
}
