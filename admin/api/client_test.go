package api

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect/v2"
)

// Certificate errors are distinguished from an unreachable node, and say what to do.
func TestCertificateErrorsAreExplained(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	address := s.Listener.Addr().String()
	trusted := x509.NewCertPool()
	trusted.AddCert(s.Certificate())
	for want, roots := range map[string]*x509.CertPool{
		"the node rejected your certificate":  trusted,
		"certificate is not signed by ca.pem": x509.NewCertPool(),
	} {
		c := DialTLS(address, &tls.Config{RootCAs: roots})
		_, err := c.Call(t.Context(), ProcClusterStatus, struct{}{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "cannot reach the node") {
			t.Errorf("Status() = %v, want an error containing %s", err, want)
		}
		c.Close()
	}
	s.Close()
	if _, err := DialTLS(address, &tls.Config{RootCAs: trusted}).Call(t.Context(), ProcClusterStatus, struct{}{}); err == nil ||
		!strings.Contains(err.Error(), "cannot reach the node") {
		t.Errorf("Status() of a stopped node = %v, want it reported as unreachable", err)
	}
}

// With TLS 1.3 a node rejects a certificate while the request is in flight, so the client may first see a
// closed connection.
func TestClosedConnectionIsExplained(t *testing.T) {
	for _, err := range []error{syscall.EPIPE, syscall.ECONNRESET, net.ErrClosed} {
		for _, code := range []connect.Code{connect.CodeUnknown, connect.CodeUnavailable} {
			got := explainError(NewError(code, &net.OpError{Op: "write", Net: "tcp", Err: err})).Error()
			if !strings.Contains(got, "the node closed the connection") ||
				!strings.Contains(got, "a cluster administrator") || strings.Contains(got, "quorumta cluster") {
				t.Errorf("explainError(%v, code %v) = %s, want it to explain the closed connection", err, code, got)
			}
		}
	}
}

// If a node dies during a request, the outcome is unknown, and neither the address nor a certificate is at fault.
func TestInterruptedRequestIsExplained(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if kind := r.Header.Get("Content-Type"); strings.Contains(kind, "connect+") { // a stream
			w.Header().Set("Content-Type", kind)
			_, _ = w.Write([]byte{0, 0}) // part of a message header
			_ = http.NewResponseController(w).Flush()
		}
		panic(http.ErrAbortHandler)
	})}}
	s.Start()
	defer s.Close()
	c := DialSocket(socket)
	defer c.Close()
	_, unary := c.Call(t.Context(), ProcConfigurationPush, PushRequest{})
	_, streaming := c.Backup(t.Context(), io.Discard, BackupRequest{}, func(BackupProgress) {})
	reset := explainError(NewError(connect.CodeUnavailable, &net.OpError{Op: "read", Net: "unix", Err: syscall.ECONNRESET}))
	for _, err := range []error{unary, streaming, reset} {
		if err == nil || !strings.Contains(err.Error(), "may or may not have been applied") || strings.Contains(err.Error(), "certificate") {
			t.Errorf("error = %v, want it to say that the outcome is unknown", err)
		}
	}
}
