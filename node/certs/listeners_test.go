package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/testenv"
)

// selfSigned writes a self-signed certificate for names, and its key.
func selfSigned(t *testing.T, dir, file string, names ...string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return signedBy(t, private, dir, file, names...)
}

func signedBy(t *testing.T, private crypto.Signer, dir, file string, names ...string) (cert, key string) {
	t.Helper()
	cert = filepath.Join(dir, file+".pem")
	key = filepath.Join(dir, file+".key")
	testenv.NewCert(t, testenv.CertSpec{Names: names, Key: private}).Write(t, cert, key)
	return cert, key
}

// TestCertificateIsSelectedBySNI checks that a known name wins on every listener, and that the listener's
// certificate is the fallback.
func TestCertificateIsSelectedBySNI(t *testing.T) {
	testenv.RequireProgram(t, "openssl", "openssl")
	dir := t.TempDir()
	f := &config.File{}
	f.TLS.Cert, f.TLS.Key = selfSigned(t, dir, "mx", "mx.example")
	for _, name := range []string{"partners", "old"} {
		x := config.Certificate{Name: name}
		x.Cert, x.Key = selfSigned(t, dir, name, name+".example", "*."+name+".example")
		f.Certificates = append(f.Certificates, x)
	}
	all, err := LoadListeners(f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ listener, serverName, presented string }{
		{"", "mx.example", "mx.example"},
		{"", "", "mx.example"},
		{"", "unknown.example", "mx.example"},
		{"", "Partners.Example", "partners.example"},
		{"", "a.old.example", "old.example"},
		{"partners", "", "partners.example"},
		{"partners", "a.partners.example", "partners.example"},
		{"partners", "unknown.example", "partners.example"},
		{"partners", "mx.example", "mx.example"},
	} {
		if got := presentedName(t, all.ServerConfig(test.listener), test.serverName); got != test.presented {
			t.Errorf("listener %q with SNI %q presented %s, want %s", test.listener, test.serverName, got, test.presented)
		}
	}
	if all.ServerConfig("unknown") != nil {
		t.Error("Server() for an unknown certificate is not nil")
	}
}

// TestObsoleteTLSWorksOnlyWhereEnabled compares a default listener with one for legacy devices.
func TestObsoleteTLSWorksOnlyWhereEnabled(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	f := &config.File{}
	f.TLS.Cert, f.TLS.Key = signedBy(t, private, t.TempDir(), "mx", "mx.example")
	all, err := LoadListeners(f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	usual, devices := &value.Listener{}, &value.Listener{TLS: &value.ListenerTLS{MinVersion: "1.0", Ciphers: []string{"TLS_RSA_WITH_AES_128_CBC_SHA"}}}
	for _, version := range []uint16{tls.VersionTLS10, tls.VersionTLS12} {
		for _, l := range []*value.Listener{usual, devices} {
			client, server := net.Pipe()
			done := make(chan error, 1)
			go func() { done <- tls.Server(server, all.ListenerConfig(l)).Handshake(); _ = server.Close() }()
			err := tls.Client(client, &tls.Config{
				ServerName:         "mx.example",
				InsecureSkipVerify: true, MinVersion: version, MaxVersion: version, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA},
			}).Handshake()
			_ = client.Close()
			if <-done; (err == nil) != (l == devices) {
				t.Errorf("handshake with version %x and minimum %q = %v, want success only on the legacy listener",
					version, config.ListenerTLSMinimum(l).MinVersion, err)
			}
		}
	}
}

// TestRemovedClientCAIsNoLongerTrusted also covers a CA file that has become unparsable.
func TestRemovedClientCAIsNoLongerTrusted(t *testing.T) {
	dir := t.TempDir()
	first, _ := selfSigned(t, dir, "first", "first.example")
	second, _ := selfSigned(t, dir, "second", "second.example")
	file := filepath.Join(dir, "clients.pem")
	at := time.Now().Add(-time.Hour)
	write := func(paths ...string) {
		var all []byte
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				text = []byte("-----BEGIN CERTIFICATE-----\nhalf\n")
			}
			all = append(all, text...)
		}
		at = at.Add(time.Minute)
		if err := errors.Join(os.WriteFile(file, all, 0o600), os.Chtimes(file, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	write(first, second)
	s, err := newClientCAs(file, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	vouches := func(path string) bool {
		s.checkedAt = time.Time{}
		text, _ := os.ReadFile(path)
		block, _ := pem.Decode(text)
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		_, err = cert.Verify(x509.VerifyOptions{Roots: s.current()})
		return err == nil
	}
	for _, x := range []struct {
		has           []string
		first, second bool
	}{{[]string{first, second}, true, true}, {[]string{second, "half"}, false, true}, {[]string{"half"}, false, false}, {[]string{first}, true, false}} {
		write(x.has...)
		if a, b := vouches(first), vouches(second); a != x.first || b != x.second {
			t.Errorf("with %v the CAs are trusted: %t, %t; want %t, %t", x.has, a, b, x.first, x.second)
		}
	}
	if err := os.Remove(file); err != nil || !vouches(first) {
		t.Errorf("the CA is not trusted while its file is missing (error %v), want the previous CAs kept", err)
	}
}

// presentedName returns the first name in the certificate that OpenSSL's client receives.
func presentedName(t *testing.T, config *tls.Config, serverName string) string {
	t.Helper()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	server.Go(func() {
		if c, err := listener.Accept(); err == nil {
			_, _ = io.Copy(io.Discard, c) // complete the handshake and read until the client disconnects
			_ = c.Close()
		}
	})
	defer server.Wait()
	defer func() { _ = listener.Close() }()
	name := []string{"-servername", serverName}
	if serverName == "" {
		name = []string{"-noservername"}
	}
	out, err := exec.Command("openssl", append([]string{"s_client", "-connect", listener.Addr().String()}, name...)...).Output()
	block, _ := pem.Decode(out)
	if err != nil || block == nil {
		t.Fatalf("command returned %v: %s; want PEM output", err, out)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return cert.DNSNames[0]
}

// A client gets a certificate whose key type it supports, preferably for the right host.
func TestCertificateMatchesClientKeyTypes(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	dir, f := t.TempDir(), &config.File{}
	f.TLS.Cert, f.TLS.Key = selfSigned(t, dir, "ecdsa", "mx.example")
	for _, name := range []string{"other.example", "mx.example"} {
		cert, key := signedBy(t, private, dir, name, name)
		f.Certificates = append(f.Certificates, config.Certificate{Name: name, Cert: cert, Key: key})
	}
	listeners, err := LoadListeners(f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for suite, want := range map[uint16]x509.PublicKeyAlgorithm{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: x509.ECDSA, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: x509.RSA,
	} {
		for _, name := range []string{"", "mx.example", "unknown.example"} {
			near, far := net.Pipe()
			var server sync.WaitGroup
			server.Go(func() { _ = tls.Server(far, listeners.ServerConfig("")).Handshake() })
			client := tls.Client(near, &tls.Config{ServerName: name, InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite}})
			if err := client.Handshake(); err != nil {
				t.Errorf("%v client asking for %q: %v", want, name, err)
			} else if got := client.ConnectionState().PeerCertificates[0]; got.PublicKeyAlgorithm != want || got.DNSNames[0] != "mx.example" {
				t.Errorf("%v client asking for %q got a %v certificate for %v", want, name, got.PublicKeyAlgorithm, got.DNSNames)
			}
			_ = near.Close()
			server.Wait()
		}
	}
}

func TestCertificatesFollowTheirFiles(t *testing.T) {
	entry := func(name, host string) (x config.Certificate) {
		x.Name = name
		x.Cert, x.Key = selfSigned(t, t.TempDir(), name, host)
		return x
	}
	f := &config.File{Certificates: []config.Certificate{entry("mail", "first.example")}}
	f.TLS.Cert, f.TLS.Key = selfSigned(t, t.TempDir(), "mx", "mx.example")
	all, err := LoadListeners(f, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	server := all.ServerConfig("mail")
	mismatched := entry("mail", "mismatched.example")
	mismatched.Key = f.TLS.Key
	for _, step := range []struct {
		list    []config.Certificate
		matches bool
		want    string
	}{
		{f.Certificates, true, "first.example"},
		{[]config.Certificate{entry("mail", "moved.example")}, true, "moved.example"},
		{[]config.Certificate{mismatched}, false, "moved.example"},
		{[]config.Certificate{entry("added", "added.example"), entry("mail", "renewed.example")}, false, "renewed.example"},
		{nil, false, "renewed.example"},
	} {
		matches := all.SwitchFiles(step.list)
		pair, err := server.GetCertificate(&tls.ClientHelloInfo{})
		if err != nil {
			t.Fatal(err)
		}
		if got := pair.Leaf.DNSNames[0]; matches != step.matches || got != step.want {
			t.Errorf("Follow(%v) = %v and presents %s, want %v and %s", step.list, matches, got, step.matches, step.want)
		}
	}
}
