package dnstest

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"quorumta/internal/test/testenv"
)

// Web serves HTTPS until the test ends, at port 443 of an address of its own, which it
// returns. A client sees the certificate for the name that it asks for, else the first.
// It takes root.
func Web(t testing.TB, handler http.Handler, certificates ...tls.Certificate) netip.Addr {
	t.Helper()
	testenv.Root(t, "policies are fetched at port 443")
	addr := Address()
	listener, err := net.Listen("tcp", netip.AddrPortFrom(addr, 443).String())
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(handler)
	_ = server.Listener.Close()
	server.Listener, server.TLS = listener, &tls.Config{Certificates: certificates}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	return addr
}
