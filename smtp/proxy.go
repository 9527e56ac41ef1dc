package smtp

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pires/go-proxyproto"
)

// proxyHeaderTimeout limits the wait for a PROXY header.
const proxyHeaderTimeout = 5 * time.Second

// errNoProxyHeader is returned if a load balancer sends no PROXY header.
var errNoProxyHeader = errors.New("the connection does not begin with a PROXY header")

// errHealthCheck is returned if a load balancer closes the connection without sending anything.
var errHealthCheck = errors.New("the connection was closed before any data arrived")

// ReadProxyHeader reads a PROXY header (version 1 or 2) and returns a connection with the client's address. On
// error it returns conn.
func ReadProxyHeader(conn net.Conn) (net.Conn, error) {
	watched := &firstReadConn{Conn: conn}
	proxied := proxyproto.NewConn(watched,
		proxyproto.WithPolicy(proxyproto.REQUIRE),
		proxyproto.SetReadHeaderTimeout(proxyHeaderTimeout))
	switch {
	case proxied.ProxyHeader() != nil:
		return proxiedConn{proxied, conn}, nil
	case watched.closed:
		return conn, errHealthCheck
	}
	return conn, errNoProxyHeader
}

// firstReadConn records whether the first read found the connection closed or reset.
type firstReadConn struct {
	net.Conn
	done, closed bool
}

// Read implements io.Reader.
func (f *firstReadConn) Read(b []byte) (int, error) {
	n, err := f.Conn.Read(b)
	if !f.done {
		f.done = true
		f.closed = n == 0 && !errors.Is(err, os.ErrDeadlineExceeded)
	}
	return n, err
}

// proxiedConn is a connection whose PROXY header has been read.
type proxiedConn struct {
	*proxyproto.Conn
	socket net.Conn
}

// CloseWrite shuts down the writing side of the TCP connection.
func (p proxiedConn) CloseWrite() error {
	tcp, ok := p.socket.(*net.TCPConn)
	if !ok {
		return errors.ErrUnsupported
	}
	return tcp.CloseWrite()
}

// proxyTLSState returns the client's TLS session with the load balancer, as reported in a version 2 PROXY header
// (PP2_TYPE_SSL), or nil if there is none. Only the version and cipher suite are set, and each is 0 if unknown.
// A client certificate is ignored, because the balancer verifies it against other CAs than the listener's.
func proxyTLSState(conn net.Conn) *tls.ConnectionState {
	proxied, ok := conn.(proxiedConn)
	if !ok {
		return nil
	}
	// The field has a byte of flags, four bytes about the client certificate, and optional subfields.
	const fixedSize, clientUsesTLS = 5, 0x01
	fields, _ := proxied.ProxyHeader().TLVs() // malformed fields report nothing
	ssl := tlvValue(fields, proxyproto.PP2_TYPE_SSL)
	if len(ssl) < fixedSize || ssl[0]&clientUsesTLS == 0 {
		return nil
	}
	details, _ := proxyproto.SplitTLVs(ssl[fixedSize:])
	versions := map[string]uint16{"TLSv1": tls.VersionTLS10, "TLSv1.1": tls.VersionTLS11, "TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}
	return &tls.ConnectionState{
		HandshakeComplete: true,
		Version:           versions[string(tlvValue(details, proxyproto.PP2_SUBTYPE_SSL_VERSION))],
		CipherSuite:       cipherSuiteID(string(tlvValue(details, proxyproto.PP2_SUBTYPE_SSL_CIPHER))),
	}
}

// tlvValue returns the value of the first field of the given type, or nil.
func tlvValue(fields []proxyproto.TLV, kind proxyproto.PP2Type) []byte {
	if i := slices.IndexFunc(fields, func(f proxyproto.TLV) bool { return f.Type == kind }); i >= 0 {
		return fields[i].Value
	}
	return nil
}

// cipherSuiteID returns the ID of a cipher suite, or 0 if it is unknown. It accepts IANA names, and the OpenSSL
// names that differ from them only in punctuation, such as ECDHE-RSA-AES128-GCM-SHA256.
func cipherSuiteID(name string) uint16 {
	normalize := strings.NewReplacer("TLS_", "", "WITH_", "", "_", "", "-", "").Replace
	suites := tls.CipherSuites()
	if i := slices.IndexFunc(suites, func(s *tls.CipherSuite) bool { return normalize(s.Name) == normalize(name) }); i >= 0 {
		return suites[i].ID
	}
	return 0
}
