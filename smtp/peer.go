package smtp

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/security/credential"
)

// clientKey is the key by which connections are counted per client.
type clientKey struct {
	Net      netip.Prefix
	Account  string // local system account
	Listener string // listener with its own limit, or "" for the shared limit
}

// errCertificatePurpose means that a client certificate is valid, but only for a server.
var errCertificatePurpose = errors.New("the certificate has the purpose serverAuth but not clientAuth")

// verifyClientCertificate verifies the client certificate against roots and returns its first DNS name, email address or
// common name, in lowercase. It returns "" if there is no valid certificate, and an error if one was presented. With
// allowServerAuth, a server's certificate is valid for a client too.
func verifyClientCertificate(s *tls.ConnectionState, roots *x509.CertPool, now time.Time, allowServerAuth bool) (string, error) {
	if s == nil || roots == nil || len(s.PeerCertificates) == 0 {
		return "", nil
	}
	leaf := s.PeerCertificates[0]
	intermediates := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	verify := func(purpose x509.ExtKeyUsage) error {
		_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{purpose}})
		return err
	}
	if err := verify(x509.ExtKeyUsageClientAuth); err != nil {
		if verify(x509.ExtKeyUsageServerAuth) != nil {
			return "", err
		}
		if !allowServerAuth {
			return "", errCertificatePurpose
		}
	}
	names := append(slices.Clone(leaf.DNSNames), leaf.EmailAddresses...)
	return strings.ToLower(cmp.Or(append(names, leaf.Subject.CommonName)...)), nil
}

// AuthenticatedConn is an in-process connection whose client acts for an account.
type AuthenticatedConn struct {
	*net.UnixConn
	Account string
	// Addr is the real client address, or the zero Addr for a local program.
	Addr netip.Addr
	// Application is set if the message was submitted through the API.
	Application *APIClient
}

// APIClient describes an API application and the single message that it submits.
type APIClient struct {
	event.Application
	// Credential is zero if the client has a key from a file.
	Credential credential.Ref
	// Fingerprint is derived from the idempotency key. It is nil if there is no key.
	Fingerprint *intake.Fingerprint
	// Resubmitted says that a message with this key was accepted before.
	Resubmitted bool
	// Suppressed lists the recipients that the API has left out, because the application has suppressed them.
	Suppressed []mail.Address
	// Recipients lists the message's recipients, for its quota and the record of a rejected sender.
	Recipients []string
	// OnLimited, if not nil, is called before the reply of a rate limit is sent. retryAt is that of policy.Decision.
	OnLimited func(retryAt time.Time)
	// Span is the span of the API call. It is invalid if the caller sent no trace context.
	Span trace.SpanContext
	// TLS describes the HTTPS connection. It is nil for plain HTTP.
	TLS *tls.ConnectionState
}

// Event returns the application as it is stored with the message. It returns the zero value if a is nil.
func (a *APIClient) Event() event.Application {
	if a == nil {
		return event.Application{}
	}
	return a.Application
}

// apiClientOf returns the API application behind conn, or nil.
func apiClientOf(conn net.Conn) *APIClient {
	authenticated, _ := conn.(AuthenticatedConn)
	return authenticated.Application
}

// peerAccount returns the account of an AuthenticatedConn, or the AccountName of the peer's account on a Unix socket. It
// returns "" for other connections.
func peerAccount(conn net.Conn) string {
	if authenticated, ok := conn.(AuthenticatedConn); ok {
		return authenticated.Account
	}
	if uid, ok := netutil.PeerUID(conn); ok {
		return AccountName(uid)
	}
	return ""
}

// AccountName returns the lowercase account name for a UID, or the number if it has no name.
func AccountName(number uint32) string {
	uid := strconv.FormatUint(uint64(number), 10)
	account, err := user.LookupId(uid)
	if err != nil {
		return uid
	}
	return strings.ToLower(account.Username)
}

// clientAddr returns the client's IP address, or the zero clientAddr if it has none.
func clientAddr(conn net.Conn) netip.Addr {
	if authenticated, ok := conn.(AuthenticatedConn); ok {
		return authenticated.Addr
	}
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

// clientPrefix returns the prefix that counts as one client: an IPv4 address or an IPv6 /64.
func clientPrefix(a netip.Addr) netip.Prefix {
	bits := 32
	if a.Is6() {
		bits = 64
	}
	prefix, err := a.Prefix(bits)
	if err != nil {
		return netip.Prefix{}
	}
	return prefix
}

// certificateFingerprint returns the SHA-256 of a certificate or key in Postfix's format, "AB:CD:…".
func certificateFingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return strings.ReplaceAll(fmt.Sprintf("% X", sum[:]), " ", ":")
}
