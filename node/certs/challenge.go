package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/acme"

	"quorumta/config/value"
	"quorumta/security/clientlimit"
)

const (
	// challengeTTL is how long a challenge is served, and maxChallenges how many are kept.
	challengeTTL  = time.Hour
	maxChallenges = 1000
	// maxConnections limits the connections to a challenge port, and connectionTimeout their duration. The
	// ports are public.
	maxConnections    = 100
	connectionTimeout = 10 * time.Second
)

// challenge is the response that the CA expects: text at an HTTP path, or a certificate for a name.
type challenge struct {
	Path     string `json:"path,omitempty"`
	Response string `json:"response,omitempty"`

	Name string `json:"name,omitempty"`
	// Certificate is in DER, Key in PKCS 8.
	Certificate []byte `json:"certificate,omitempty"`
	Key         []byte `json:"key,omitempty"`

	expiresAt time.Time
}

// challengeResponder serves the pending challenges. It is safe for concurrent use.
type challengeResponder struct {
	mu         sync.Mutex // guards all
	challenges []challenge
}

// add serves a challenge for challengeTTL.
func (rs *challengeResponder) add(c challenge, now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	c.expiresAt = now.Add(challengeTTL)
	rs.challenges = append(slices.DeleteFunc(rs.challenges, func(x challenge) bool { return now.After(x.expiresAt) }), c)
	rs.challenges = rs.challenges[max(0, len(rs.challenges)-maxChallenges):]
}

// find returns the newest challenge that matches f.
func (rs *challengeResponder) find(f func(*challenge) bool) (c challenge, ok bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i := len(rs.challenges) - 1; i >= 0; i-- {
		if f(&rs.challenges[i]) {
			return rs.challenges[i], true
		}
	}
	return c, false
}

// ServeHTTP serves http-01 challenges (RFC 8555, section 8.3).
func (rs *challengeResponder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, ok := rs.find(func(c *challenge) bool { return c.Path != "" && c.Path == r.URL.Path })
	if !ok {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = io.WriteString(w, c.Response) // a disconnected client retries
}

// certificate returns the certificate for a tls-alpn-01 challenge (RFC 8737).
func (rs *challengeResponder) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	c, ok := rs.find(func(c *challenge) bool { return c.Name != "" && strings.EqualFold(c.Name, hello.ServerName) })
	if !ok {
		return nil, errors.New("no ACME challenge is pending for the requested host name")
	}
	key, err := x509.ParsePKCS8PrivateKey(c.Key)
	return &tls.Certificate{Certificate: [][]byte{c.Certificate}, PrivateKey: key}, err
}

// serve serves the challenge ports until ctx ends. A port that cannot be opened is only logged, since mail
// does not depend on it.
func (rs *challengeResponder) serve(ctx context.Context, listeners value.ChallengeListeners, log *slog.Logger) {
	server := &http.Server{
		Handler: rs, ReadTimeout: connectionTimeout, WriteTimeout: connectionTimeout, IdleTimeout: connectionTimeout, MaxHeaderBytes: 8 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	var serving sync.WaitGroup
	if l := listenForChallenges(listeners.HTTP, log); l != nil {
		serving.Go(func() { _ = server.Serve(l) }) // ends with Close
	}
	l := listenForChallenges(listeners.TLS, log)
	if l != nil {
		tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{acme.ALPNProto}, GetCertificate: rs.certificate}
		serving.Go(func() { serveHandshakes(tls.NewListener(l, tlsConfig)) })
	}
	<-ctx.Done()
	_ = server.Close()
	if l != nil {
		_ = l.Close()
	}
	serving.Wait()
}

// listenForChallenges opens a challenge port. It returns nil if address is empty, or logs the error and returns nil.
func listenForChallenges(address string, log *slog.Logger) net.Listener {
	if address == "" {
		return nil
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		log.Error("cannot listen for ACME challenges", "error", err)
		return nil
	}
	return clientlimit.Listen(l, clientlimit.Options{Name: "acme", MaxTotal: maxConnections, Log: log})
}

// serveHandshakes completes a TLS handshake with each connection and closes it, which is all that tls-alpn-01
// needs.
func serveHandshakes(l net.Listener) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(100 * time.Millisecond) // for example, out of file descriptors
			continue
		}
		handshakes.Go(func() {
			_ = c.SetDeadline(time.Now().Add(connectionTimeout))
			_ = c.(*tls.Conn).Handshake() // failures of arbitrary clients are expected
			_ = c.Close()
		})
	}
}
