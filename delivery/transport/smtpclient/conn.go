package smtpclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/telemetry/transcript"
)

// Extensions holds the capabilities from a server's EHLO reply.
type Extensions struct {
	Pipelining bool // RFC 2920
	EightBit   bool // RFC 6152
	UTF8       bool // RFC 6531
	DSN        bool // RFC 3461
	Chunking   bool // RFC 3030
	StartTLS   bool // RFC 3207
	RequireTLS bool // RFC 8689
	Priority   bool // RFC 6710
	// DeliverBy is the minimum BY time in return mode (RFC 2852). It is one second if the server gives none,
	// and 0 if DELIVERBY is not offered.
	DeliverBy time.Duration
	// Auth lists the SASL mechanisms (RFC 4954) as the server spelled them.
	Auth []string
	// MaxSize is the maximum message size in bytes (RFC 1870), or 0 if unspecified. SupportsSize is set if SIZE is
	// offered.
	MaxSize      int64
	SupportsSize bool
	// MaxRecipients is the limit per transaction (RFC 9422), or 0 if unspecified.
	MaxRecipients int
	// MaxMessages and MaxDomains limit the messages and recipient domains per session (RFC 9422). They are 0 if
	// unspecified.
	MaxMessages, MaxDomains int
}

// Conn is a session with one server. It is used by one goroutine at a time.
type Conn struct {
	nc            net.Conn
	socket        *socket // nc, or the connection under its TLS layer
	r             *bufio.Reader
	w             *bufio.Writer
	buf           []byte // content buffer, allocated on first use
	o             Options
	ext           Extensions
	tls           *tls.ConnectionState
	ctx           context.Context // context of the current call
	watched       <-chan struct{} // the Done channel being watched
	unwatch       func() bool     // stops watching ends; nil before the first watch
	needsReset    bool            // a transaction may be open at the server
	used          bool            // a transaction has started since the last EHLO
	interruptible bool            // a reply from the server interrupts writes
	closed        bool
	transcript    transcriber
}

// Greet takes ownership of nc, reads the greeting and sends EHLO, falling back to HELO (RFC 5321, section
// 3.2). On failure it closes the connection and returns a *transport.Error.
func Greet(ctx context.Context, nc net.Conn, o Options) (*Conn, error) {
	o.Timeouts = o.Timeouts.withDefaults()
	c := &Conn{o: o}
	c.transcript.Session = transcript.FromContext(ctx)
	c.attach(nc)
	c.watchContext(ctx)
	reply, err := c.readStep("smtp.greeting", o.Timeouts.Greeting)
	if err != nil || !reply.Positive() {
		return nil, c.fail(transport.PhaseGreeting, reply, err)
	}
	if err := c.hello(); err != nil {
		return nil, err
	}
	return c, nil
}

// StartTLS upgrades the session to TLS (RFC 3207) using cfg and repeats EHLO. On failure, including when
// STARTTLS is not offered, it closes the connection and returns a *transport.Error.
func (c *Conn) StartTLS(ctx context.Context, cfg *tls.Config) error {
	c.watchContext(ctx)
	if !c.ext.StartTLS {
		return c.fail(transport.PhaseTLS, mail.Reply{}, transport.ErrNoTLS)
	}
	reply, err := c.command("STARTTLS", c.o.Timeouts.Hello)
	if err != nil || !reply.Positive() {
		return c.fail(transport.PhaseTLS, reply, err)
	}
	if c.r.Buffered() > 0 { // plaintext injected ahead of the handshake
		return c.fail(transport.PhaseTLS, mail.Reply{}, fmt.Errorf("%w: it sent plaintext after STARTTLS", transport.ErrProtocol))
	}
	tc, err := Handshake(c.ctx, c.nc, cfg, c.o.Timeouts.TLS)
	if err != nil {
		return c.fail(transport.PhaseTLS, mail.Reply{}, err)
	}
	c.attach(tc)
	return c.hello()
}

// Handshake performs a TLS client handshake within limit. For implicit TLS, call it before Greet (RFC 8314,
// section 3.3).
func Handshake(ctx context.Context, nc net.Conn, cfg *tls.Config, limit time.Duration) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := nc.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	s := newSocket(nc)
	s.received = false
	tc := tls.Client(s, cfg)
	if err := tc.HandshakeContext(ctx); err != nil {
		if s.stalled.Load() {
			err = errStalled
		}
		if !s.received && isTimeoutOrDisconnect(err) {
			err = unansweredHelloError{err}
		}
		return nil, fmt.Errorf("TLS handshake failed: %w", err)
	}
	return tc, nil
}

// isTimeoutOrDisconnect reports whether err is a timeout, or a connection that the other side has reset or closed.
func isTimeoutOrDisconnect(err error) bool {
	_, network := errors.AsType[net.Error](err) // includes context.DeadlineExceeded
	return network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe)
}

// unansweredHelloError is a handshake that was broken off before the server's first byte.
type unansweredHelloError struct{ error }

// Error implements error. The text is stored with deferrals, and api.AdviceFor recognizes it there.
func (e unansweredHelloError) Error() string {
	return "no answer to the ClientHello: " + e.error.Error()
}

// Unwrap returns the network error.
func (e unansweredHelloError) Unwrap() error { return e.error }

// HelloUnanswered lets other packages recognize the error.
func (unansweredHelloError) HelloUnanswered() {}

// Extensions returns the server's capabilities.
func (c *Conn) Extensions() Extensions { return c.ext }

// TLS returns the TLS connection state, or nil for a plaintext session.
func (c *Conn) TLS() *tls.ConnectionState { return c.tls }

// Closed reports whether the connection has been closed.
func (c *Conn) Closed() bool { return c.closed }

// Quit sends QUIT and closes the connection.
func (c *Conn) Quit(ctx context.Context) {
	if c.closed {
		return
	}
	c.watchContext(ctx)
	_, _ = c.command("QUIT", c.o.Timeouts.Quit)
	c.Close()
}

// Close closes the connection without sending QUIT.
func (c *Conn) Close() {
	if !c.closed {
		c.transcript.Add(transcript.Note, "connection closed")
	}
	c.closed = true
	if c.unwatch != nil {
		c.unwatch()
	}
	_ = c.nc.Close()
}

// attach makes the session read from and write to nc.
func (c *Conn) attach(nc net.Conn) {
	tc, secret := nc.(*tls.Conn)
	if secret {
		c.socket, _ = tc.NetConn().(*socket)
		if c.socket == nil {
			c.socket = &socket{} // not from Handshake, so polling uses a short deadline
		}
	} else {
		c.socket = newSocket(nc)
		nc = c.socket
	}
	c.nc = nc
	c.r = bufio.NewReaderSize(nc, maxReplyLine)
	c.w = bufio.NewWriterSize(timedWriter{c}, blockSize)
	if secret {
		state := tc.ConnectionState()
		c.tls = &state
		c.transcript.AddTLS(c.tls)
	}
}

// watchContext makes cancellation of ctx interrupt the connection's I/O. Most calls share one Done channel,
// which is registered only once.
func (c *Conn) watchContext(ctx context.Context) {
	c.ctx = ctx
	if c.watched == ctx.Done() {
		return
	}
	if c.unwatch != nil {
		c.unwatch()
	}
	c.watched = ctx.Done()
	nc := c.nc
	c.unwatch = context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
}

// setTimeout sets the deadline for the next read or write. It expires at once if the context is canceled.
func (c *Conn) setTimeout(limit time.Duration) {
	_ = c.nc.SetDeadline(time.Now().Add(limit))
	if c.ctx.Err() != nil {
		_ = c.nc.SetDeadline(time.Unix(1, 0))
	}
}

// contentBuffer returns the buffer for reading content, allocating it on first use.
func (c *Conn) contentBuffer() []byte {
	if c.buf == nil {
		c.buf = make([]byte, blockSize)
	}
	return c.buf
}

// readReplyWithin reads one reply within limit and also returns the text of each line.
func (c *Conn) readReplyWithin(limit time.Duration) (mail.Reply, []string, error) {
	if buffered, _ := c.r.Peek(c.r.Buffered()); !hasWholeReply(buffered) {
		c.setTimeout(limit)
	}
	reply, lines, err := readReply(c.r)
	c.transcript.reply(reply.Code, lines)
	return reply, lines, err
}

// hasWholeReply reports whether b starts with a complete single-line reply, which can be read without a
// deadline.
func hasWholeReply(b []byte) bool {
	return len(b) > 3 && b[3] == ' ' && bytes.IndexByte(b, '\n') >= 0
}

// command writes a command and reads its reply.
func (c *Conn) command(command string, limit time.Duration) (mail.Reply, error) {
	reply, _, err := c.commandLines(command, limit)
	return reply, err
}

// commandLines is like command but also returns the text of each reply line.
func (c *Conn) commandLines(command string, limit time.Duration) (mail.Reply, []string, error) {
	if c.hasUnread() {
		reply, err := c.readUnsolicited()
		return reply, nil, err
	}
	c.writeCommand(command)
	if err := c.w.Flush(); err != nil {
		return mail.Reply{}, nil, err
	}
	return c.readReplyWithin(limit)
}

// fail closes the connection and returns the error for the phase. Cancellation and content read errors are
// marked as local.
func (c *Conn) fail(phase transport.Phase, reply mail.Reply, err error) *transport.Error {
	e := &transport.Error{Phase: phase, Reply: reply, Err: err}
	var source sourceError
	switch {
	case c.ctx.Err() != nil && err != nil:
		e.Err = context.Cause(c.ctx)
		e.Local = true
	case errors.As(err, &source):
		e.Err = source.err
		e.Local = true
	case err != nil && c.socket.stalled.Load() && !errors.Is(err, errStalled):
		e.Err = errStalled
	}
	e.Unacknowledged = phase == transport.PhaseDot && e.Timeout() && c.socket.abortIfRetransmitting()
	c.transcript.failure(e)
	c.Close()
	return e
}

// hello sends EHLO or LHLO, falling back from EHLO to HELO, and stores the server's capabilities.
func (c *Conn) hello() error {
	c.ext = Extensions{}
	reply, lines, err := c.commandStep("smtp.hello", c.helloCommand(), c.o.Timeouts.Hello)
	if err == nil && reply.Permanent() && !c.o.LMTP {
		reply, _, err = c.commandStep("smtp.hello", "HELO "+c.o.Hostname, c.o.Timeouts.Hello)
		if err == nil {
			lines = nil
		}
	}
	if err != nil || !reply.Positive() {
		return c.fail(transport.PhaseHello, reply, err)
	}
	if len(lines) > 1 {
		c.ext = parseExtensions(lines[1:])
	}
	return nil
}

// helloCommand returns the EHLO or LHLO command line.
func (c *Conn) helloCommand() string {
	if c.o.LMTP {
		return "LHLO " + c.o.Hostname // RFC 2033, section 4.1
	}
	return "EHLO " + c.o.Hostname
}

// parseExtensions parses the capability lines of an EHLO reply. Malformed parameters fall back to a harmless
// default.
func parseExtensions(lines []string) Extensions {
	var e Extensions
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if first, ok := cutAuth(words[0]); ok {
			words = append([]string{"AUTH", first}, words[1:]...)
		}
		switch strings.ToUpper(words[0]) {
		case "PIPELINING":
			e.Pipelining = true
		case "8BITMIME":
			e.EightBit = true
		case "SMTPUTF8":
			e.UTF8 = true
		case "DSN":
			e.DSN = true
		case "CHUNKING":
			e.Chunking = true
		case "STARTTLS":
			e.StartTLS = true
		case "REQUIRETLS":
			e.RequireTLS = true
		case "MT-PRIORITY":
			e.Priority = true
		case "DELIVERBY":
			e.DeliverBy = time.Second
			if len(words) > 1 {
				minimum, _ := strconv.ParseUint(words[1], 10, 30)
				e.DeliverBy = max(e.DeliverBy, time.Duration(minimum)*time.Second)
			}
		case "AUTH":
			e.Auth = append(e.Auth, words[1:]...)
		case "SIZE":
			e.SupportsSize = true
			if len(words) > 1 {
				e.MaxSize, _ = strconv.ParseInt(words[1], 10, 64)
			}
		case "LIMITS":
			e.parseLimits(words[1:])
		}
	}
	return e
}

// cutAuth parses the "AUTH=PLAIN" form that predates RFC 2554.
func cutAuth(word string) (mechanism string, ok bool) {
	const old = "AUTH="
	if len(word) <= len(old) || !strings.EqualFold(word[:len(old)], old) {
		return "", false
	}
	return word[len(old):], true
}

// parseLimits parses the parameters of LIMITS (RFC 9422, section 4).
func (e *Extensions) parseLimits(words []string) {
	for _, w := range words {
		name, value, _ := strings.Cut(w, "=")
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			continue
		}
		switch strings.ToUpper(name) {
		case "MAILMAX":
			e.MaxMessages = n
		case "RCPTMAX":
			e.MaxRecipients = n
		case "RCPTDOMAINMAX":
			e.MaxDomains = n
		}
	}
}
