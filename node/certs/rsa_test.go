package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/node/pki"
)

// handshakeWith starts the listeners of f, and returns the certificate that a client with one cipher suite gets, or nil.
func handshakeWith(t *testing.T, f *config.File, suite uint16) *x509.Certificate {
	t.Helper()
	listeners, err := LoadListeners(f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	var server sync.WaitGroup
	server.Go(func() { _ = tls.Server(far, listeners.ServerConfig("")).Handshake() })
	defer server.Wait()
	defer func() { _ = near.Close() }()
	client := tls.Client(near, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite}})
	if client.Handshake() != nil {
		return nil
	}
	return client.ConnectionState().PeerCertificates[0]
}

func TestGeneratedCertificateHasRSACounterpart(t *testing.T) {
	const withECDSA, withRSA = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
	f := &config.File{DataDir: t.TempDir()}
	f.TLS.Cert, f.TLS.Key = selfSigned(t, t.TempDir(), "own", "mx.example")
	if handshakeWith(t, f, withRSA) != nil {
		t.Error("a generated certificate was presented in place of the administrator's")
	}
	for _, name := range []string{"mx.example", "renamed.example"} {
		cert, key, err := pki.NewMailCertificate([]string{name, "192.0.2.1"}, time.Now())
		if err = errors.Join(err, os.WriteFile(f.TLS.Cert, cert, 0o600), os.WriteFile(f.TLS.Key, key, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := handshakeWith(t, f, withECDSA); got == nil || got.PublicKeyAlgorithm != x509.ECDSA {
			t.Errorf("%s: a client that supports ECDSA did not get that certificate", name)
		}
		if _, err := os.Stat(filepath.Join(f.DataDir, rsaKeyFile)); err == nil && name == "mx.example" {
			t.Error("an RSA key was generated before a client needed it")
		}
		got := handshakeWith(t, f, withRSA)
		if got == nil || got.VerifyHostname(name) != nil || got.VerifyHostname("192.0.2.1") != nil {
			t.Fatalf("%s: a client that supports only RSA got no certificate with the node's names", name)
		}
		if !got.Equal(handshakeWith(t, f, withRSA)) {
			t.Errorf("%s: the RSA certificate changed with a restart", name)
		}
	}
}
