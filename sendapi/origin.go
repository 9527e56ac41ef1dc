package sendapi

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"strings"

	"quorumta/security/clientlimit"
)

// peerAddr returns the address of the other end of a request's connection, which may be a proxy.
func peerAddr(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value if it is not an IP address
	return at.Addr().Unmap().WithZone("")
}

// requireClientAddr refuses a request that submits mail from an unknown address, if that may be in a sandbox.
func (s *Server) requireClientAddr(r *http.Request, origin *caller) error {
	if !isSendPath(r.URL.Path) || clientlimit.RequestAddr(r).IsValid() || s.o.HidesSandbox == nil || !s.o.HidesSandbox(peerAddr(r)) {
		return nil
	}
	const reason = "the request has no valid X-Forwarded-For header, which the relay needs because a network has a sandbox; " +
		"make the proxy set it to the client's IP address"
	if s.o.KeyRefused != nil {
		s.o.KeyRefused(origin.addr, origin.application, reason)
	}
	return invalidArgumentf(reason)
}

// requestTLS returns the parameters of the TLS session by which a request left its client, or nil if there was none.
// Only a local proxy is trusted to report one, and its parameters are then unknown.
func requestTLS(r *http.Request, peer netip.Addr) *tls.ConnectionState {
	if r.TLS != nil {
		return &tls.ConnectionState{HandshakeComplete: true, Version: r.TLS.Version, CipherSuite: r.TLS.CipherSuite, CurveID: r.TLS.CurveID}
	}
	schemes := strings.Join(r.Header.Values("X-Forwarded-Proto"), ",")
	last := strings.TrimSpace(schemes[strings.LastIndexByte(schemes, ',')+1:]) // the others come from the client
	if peer.IsLoopback() && strings.EqualFold(last, "https") {
		return &tls.ConnectionState{HandshakeComplete: true}
	}
	return nil
}

// reportRefusedKey passes a request that failed authentication to Options.KeyRefused, without any text from the
// request. It ignores health checks, which neither post nor have a key.
func (s *Server) reportRefusedKey(r *http.Request, origin *caller, lockedOut bool) {
	header := r.Header.Get("Authorization")
	if s.o.KeyRefused == nil || (header == "" && r.Method != http.MethodPost) {
		return
	}
	reason := "the key is unknown or has been revoked"
	switch {
	case lockedOut:
		reason = "the client is locked out after too many invalid keys"
	case header == "":
		reason = "the request has no key; send the header Authorization: Bearer KEY"
	case !strings.HasPrefix(header, "Bearer "):
		reason = "the Authorization header does not have the form Bearer KEY"
	}
	s.o.KeyRefused(origin.addr, origin.application, reason)
}
