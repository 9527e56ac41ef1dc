package smtpclient

import (
	"context"
	"net"
	"time"

	"quorumta/delivery/transport"
	"quorumta/telemetry/transcript"
)

// LMTPOptions configure a LMTPServer. Fields are required unless noted.
type LMTPOptions struct {
	// Socket is the path of the server's Unix socket.
	Socket string
	// SMTP holds the session options. New always sets its LMTP field.
	SMTP Options
	// ConnectTimeout limits connecting; 0 means 30 s.
	ConnectTimeout time.Duration
}

// LMTPServer is an LMTP server at a Unix socket; it implements transport.Opener.
//
// The point of no return is the final dot. The server then replies for each recipient, and only those whose reply is
// missing are in doubt.
type LMTPServer struct{ o LMTPOptions }

// NewLMTPServer returns a LMTPServer. It does not connect.
func NewLMTPServer(o LMTPOptions) *LMTPServer {
	o.SMTP.LMTP = true
	if o.ConnectTimeout == 0 {
		o.ConnectTimeout = 30 * time.Second
	}
	return &LMTPServer{o}
}

// lmtpConn is a session with the server.
type lmtpConn struct {
	*Conn
	peer transport.Peer
}

// Open implements transport.Opener: it connects and greets.
func (s *LMTPServer) Open(ctx context.Context) (transport.Conn, error) {
	d := net.Dialer{Timeout: s.o.ConnectTimeout}
	nc, err := d.DialContext(ctx, "unix", s.o.Socket)
	if err != nil {
		transcript.FromContext(ctx).Add(transcript.Note, "cannot connect: "+err.Error())
		return nil, &transport.Error{Err: err, Local: ctx.Err() != nil}
	}
	c, err := Greet(ctx, nc, s.o.SMTP)
	if err != nil {
		return nil, err
	}
	extensions := c.Extensions()
	return &lmtpConn{c, transport.Peer{Host: s.o.Socket, FinalDelivery: true, RelaysDSN: extensions.DSN, MaxRecipients: extensions.MaxRecipients}}, nil
}

// Peer implements transport.Conn.
func (c *lmtpConn) Peer() transport.Peer { return c.peer }

// Close implements transport.Conn.
func (c *lmtpConn) Close(ctx context.Context) { c.Quit(ctx) }
