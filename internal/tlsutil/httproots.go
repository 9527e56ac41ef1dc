package tlsutil

import (
	"crypto/tls"
	"net/http"
	"sync"

	"quorumta/internal/textfile"
)

// systemRootsTransport sends HTTPS requests through a copy of base that has the current CAs. It is safe for concurrent use.
type systemRootsTransport struct {
	base  *http.Transport
	roots textfile.SystemRoots

	mu      sync.Mutex // guards current, which is nil until the first HTTPS request
	current *http.Transport
}

// WithSystemRoots takes ownership of base, and returns a transport that trusts the system's current CAs. If base has CAs of its
// own, WithSystemRoots returns base. HTTP/2 requires base.ForceAttemptHTTP2.
//
// No request starts on a connection that was verified with an earlier CA bundle.
func WithSystemRoots(base *http.Transport) http.RoundTripper {
	if base.TLSClientConfig == nil {
		base.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if base.TLSClientConfig.RootCAs != nil {
		return base
	}
	return &systemRootsTransport{base: base}
}

// RoundTrip implements http.RoundTripper.
func (t *systemRootsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return t.base.RoundTrip(r)
	}
	current, replaced := t.refresh()
	if replaced != nil {
		replaced.CloseIdleConnections()
	}
	return current.RoundTrip(r)
}

// refresh returns the transport for the current CAs, and the one that it has just replaced, if any.
func (t *systemRootsTransport) refresh() (current, replaced *http.Transport) {
	pool := t.roots.Pool()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil || t.current.TLSClientConfig.RootCAs != pool {
		replaced = t.current
		t.current = t.base.Clone()
		t.current.TLSClientConfig.RootCAs = pool
	}
	return t.current, replaced
}
