package caller

import (
	"errors"
	"net"
	"time"

	"github.com/pires/go-proxyproto"
)

// headerTimeout limits the wait for a PROXY header.
const headerTimeout = 5 * time.Second

// errNoHeader is returned if a load balancer sends no PROXY header.
var errNoHeader = errors.New("the connection does not begin with a PROXY header")

// BehindBalancer reads a PROXY header (version 1 or 2) and returns a connection with the client's address. On
// error it returns conn.
func BehindBalancer(conn net.Conn) (net.Conn, error) {
	proxied := proxyproto.NewConn(conn,
		proxyproto.WithPolicy(proxyproto.REQUIRE),
		proxyproto.SetReadHeaderTimeout(headerTimeout))
	if proxied.ProxyHeader() == nil {
		return conn, errNoHeader
	}
	return halfCloser{proxied}, nil
}

// halfCloser adds CloseWrite to a proxied connection.
type halfCloser struct{ *proxyproto.Conn }

// CloseWrite shuts down the writing side of the TCP connection.
func (h halfCloser) CloseWrite() error {
	tcp, ok := h.TCPConn()
	if !ok {
		return errors.ErrUnsupported
	}
	return tcp.CloseWrite()
}
