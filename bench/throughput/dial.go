package throughput

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/textproto"
	"time"
)

// Dial connects to a relay, starts TLS and authenticates as the next user. The returned connection replays a
// greeting, so that package load can treat it as new.
func (s *SubmissionSetup) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	secured, err := s.logIn(ctx, conn)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{})
	return &prefixedConn{secured, []byte("220 logged in\r\n")}, nil
}

// logIn performs EHLO, STARTTLS and AUTH PLAIN, and returns the TLS connection.
func (s *SubmissionSetup) logIn(ctx context.Context, conn net.Conn) (net.Conn, error) {
	text := textproto.NewConn(conn)
	if _, _, err := text.ReadResponse(220); err != nil {
		return nil, fmt.Errorf("greeting: %w", err)
	}
	command := func(code int, line string) error {
		if err := text.PrintfLine("%s", line); err != nil {
			return err
		}
		if _, _, err := text.ReadResponse(code); err != nil {
			return fmt.Errorf("reply to %.8s: %w", line, err)
		}
		return nil
	}
	const hello = "EHLO load.bench.example"
	if err := command(250, hello); err != nil {
		return nil, err
	}
	if err := command(220, "STARTTLS"); err != nil {
		return nil, err
	}
	secured := tls.Client(conn, s.clientTLS())
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("start TLS: %w", err)
	}
	text = textproto.NewConn(secured)
	if err := command(250, hello); err != nil {
		return nil, err
	}
	n := s.clients.Add(1)
	return secured, command(235, "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+accountName(n)+"\x00"+accountPassword(n))))
}

// prefixedConn is a connection whose reads return left before any data from the peer.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

// Read implements net.Conn.
func (c *prefixedConn) Read(b []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.prefix)
	c.prefix = c.prefix[n:]
	return n, nil
}
