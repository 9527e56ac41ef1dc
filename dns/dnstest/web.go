package dnstest

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"quorumta/internal/testenv"
)

// ServeHTTPS serves HTTPS on port 443 of a random loopback address until the test ends, and returns that address. It
// presents the certificate that matches the SNI name, or else the first. It requires root.
func ServeHTTPS(t testing.TB, handler http.Handler, certificates ...tls.Certificate) netip.Addr {
	t.Helper()
	testenv.RequireRoot(t, "policies are fetched at port 443")
	addr := RandomLoopback()
	listener, err := net.Listen("tcp", netip.AddrPortFrom(addr, 443).String())
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	_ = server.Listener.Close()
	server.Listener = listener
	server.TLS = &tls.Config{Certificates: certificates}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	return addr
}
