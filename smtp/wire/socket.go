package wire

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
)

// noFD is the value of socket.fd while reads block.
const noFD = -1

// socket is a TCP connection whose reads are nonblocking while fd is set. They then return syscall.EAGAIN,
// which a *tls.Conn on top treats as temporary.
type socket struct {
	*net.TCPConn
	raw syscall.RawConn
	fd  int // set during raw.Read, otherwise noFD
}

// WrapTLS wraps conn in server-side implicit TLS, for NewConn.
func WrapTLS(conn net.Conn, config *tls.Config) *tls.Conn {
	conn, _ = wrapSocket(conn)
	return tls.Server(conn, config)
}

// wrapSocket wraps a TCP connection in a socket. It returns the connection to use and the underlying socket,
// or nil if there is none.
func wrapSocket(conn net.Conn) (net.Conn, *socket) {
	switch conn := conn.(type) {
	case *net.TCPConn:
		raw, err := conn.SyscallConn()
		if err != nil {
			return conn, nil
		}
		s := &socket{TCPConn: conn, raw: raw, fd: noFD}
		return s, s
	case *tls.Conn:
		s, _ := conn.NetConn().(*socket)
		return conn, s
	}
	return conn, nil
}

// Read implements io.Reader. It does not block while s.fd is set.
func (s *socket) Read(b []byte) (int, error) {
	if s.fd == noFD {
		return s.TCPConn.Read(b)
	}
	n, err := syscall.Read(s.fd, b)
	for err == syscall.EINTR {
		n, err = syscall.Read(s.fd, b)
	}
	switch {
	case err != nil:
		return 0, err
	case n == 0 && len(b) > 0:
		return 0, io.EOF
	}
	return n, nil
}
