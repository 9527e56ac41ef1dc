package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/telemetry/transcript"
)

// startTLS handles STARTTLS (RFC 3207). It resets the connection to its state after the greeting.
func (c *Conn) startTLS(cmd command) {
	switch {
	case !c.requireNoArgument(cmd):
		return
	case c.tls != nil:
		c.replyStatus(503, 5, 5, 1, "TLS is already active")
		return
	case c.o.TLS == nil:
		c.replyStatus(502, 5, 5, 1, "TLS is not offered")
		return
	case len(c.in.buffered()) > 0:
		// Plaintext input must not be treated as if it had been sent over TLS.
		c.replyStatus(521, 5, 5, 1, "Data received after STARTTLS before the handshake; closing")
		return
	}
	c.reset()
	c.logout()
	c.discardPasswordLogin()
	c.hello = hello{}
	c.replyStatus(220, 2, 0, 0, "Ready to start TLS")
	if c.out.flush() != nil {
		c.closing = true
		return
	}
	conn := tls.Server(c.conn, c.o.TLS)
	c.conn = conn
	c.out.conn = conn
	c.in.src = conn
	if c.allowsBareLF() {
		c.AllowBareLF()
	}
	c.gate.set(true, conn)
	if !c.handshake(conn) {
		c.closing = true
		c.out.err = errNoTLS
	}
}

// handshake performs the TLS handshake and reports whether it succeeded.
func (c *Conn) handshake(conn *tls.Conn) bool {
	ctx, cancel := context.WithTimeout(c.ctx, handshakeTimeout)
	defer cancel()
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := conn.HandshakeContext(ctx); err != nil {
		drained := c.gate.isDrainingAndIdle() && errors.Is(err, os.ErrDeadlineExceeded)
		if implicit := c.current.verb == ""; drained || (implicit && isHealthCheck(conn, err)) {
			c.o.log().DebugContext(c.ctx, "tls handshake failed", "client", conn.RemoteAddr().String(), "error", err)
			c.transcript.Add(transcript.Note, "this port expects a TLS handshake, which was not completed")
			return false
		}
		c.reportHandshakeFailure(err)
		return false
	}
	_ = conn.SetDeadline(time.Time{})
	state := conn.ConnectionState()
	c.AssumeTLS(&state)
	c.transcript.AddTLS(&state)
	return true
}

// isHealthCheck reports whether a handshake failed as it does when a load balancer checks the port. A TCP check
// closes the connection without sending anything, and a TLS check resets it as soon as it has a response.
func isHealthCheck(conn *tls.Conn, err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || (errors.Is(err, io.EOF) && conn.ConnectionState().Version == 0)
}

// AssumeTLS treats the connection as encrypted. Call it before Serve if a load balancer terminates the client's
// TLS session.
func (c *Conn) AssumeTLS(state *tls.ConnectionState) {
	c.tls = state
	c.in.allowsAuthLines = c.isAuthAvailable()
}

// RejectConnection sends a 421 reply and closes conn, within timeout. Only a *tls.Conn can block, for its handshake; a
// plaintext reply fits in the socket buffer.
func RejectConnection(conn net.Conn, code gosmtp.EnhancedCode, text string, timeout time.Duration) {
	w := replyWriter{}
	w.add(421, code, text)
	_ = conn.SetDeadline(time.Now().Add(timeout))
	_, _ = conn.Write(w.buf)
	_ = conn.Close()
}
