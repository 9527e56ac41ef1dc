package wire

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/telemetry/transcript"
)

var (
	errDraining = errors.New("the server is draining")
	errSlow     = errors.New("the client is too slow")
	errUnread   = errors.New("internal error: the SMTP session accepted a message without reading all of it")
	errNoTLS    = errors.New("the TLS handshake failed")
)

// Conn is the server side of one SMTP connection. Drain may be called from any goroutine, and the other
// methods only from the connection's own.
type Conn struct {
	o    *Options
	ctx  context.Context
	conn net.Conn
	in   reader
	out  replyWriter

	session Session // nil before EHLO
	hello   hello

	// These fields hold the client's TLS and authentication state.
	tls   *tls.ConnectionState // nil without TLS
	login string
	// mechanism is the SASL mechanism used (RFC 4422).
	mechanism      string
	claimedUser    string    // the user name given to the current AUTH command
	loggedInAt     time.Time // time of a password login, or zero
	failedLogins   int       // failed logins
	plaintextAuth  bool      // AUTH does not require TLS
	tolerant       bool      // malformed commands are repaired
	repairsContent bool      // bare CR and NUL in content are repaired

	tx         transaction
	pending    *command // read between BDAT chunks and not yet handled
	errorCount int      // 5xx replies since the last accepted message
	closing    bool
	peer       peerState
	current    currentCommand
	wait       readWait
	gate       drainGate

	progress   progress
	transcript transcriber
}

// currentCommand is the command being handled: the verb under which replies are counted, and its argument.
type currentCommand struct{ verb, arg string }

// hello is the client's EHLO or HELO.
type hello struct {
	name     string
	extended bool // EHLO was used
}

// transaction is the protocol state of the mail transaction.
type transaction struct {
	open         bool             // MAIL was accepted
	utf8         bool             // MAIL had SMTPUTF8
	recipients   int              // accepted
	repeats      int              // recipients that got a RepeatedError
	uncounted    bool             // such a reply is being sent
	declaredSize int64            // SIZE, even if MAIL was rejected
	params       ExtraMailOptions // from the latest MAIL
	offers       Offers           // extensions offered at that time
}

// readWait describes the current wait for input, from which read deadlines are computed.
type readWait struct {
	isContent   bool
	startedAt   time.Time
	startOffset int64 // bytes read before the wait began
}

// drainGate holds the state that lets Drain interrupt a connection between transactions.
type drainGate struct {
	mu        sync.Mutex
	conn      net.Conn
	idle      bool
	draining  bool
	lingering bool // only waiting for the client to close
}

// NewConn returns a connection for Serve. For implicit TLS, conn is a *tls.Conn and Serve performs the
// handshake.
func NewConn(ctx context.Context, conn net.Conn, o *Options) *Conn {
	conn, socket := wrapSocket(conn)
	c := &Conn{o: o, ctx: ctx, conn: conn}
	c.in = reader{src: conn, socket: socket, beforeRead: c.beforeRead, pools: &o.buffers, smallSize: max(smallBufferBytes, o.MaxCommandBytes)}
	c.out = replyWriter{conn: conn}
	c.gate = drainGate{conn: conn, idle: true}
	c.transcript.Session = transcript.FromContext(ctx)
	return c
}

// NewReplayConn returns a stub connection for replaying a session. It cannot be served.
func NewReplayConn(ctx context.Context, login string) *Conn {
	return &Conn{ctx: ctx, login: login}
}

// ExtraMailOptions returns the MAIL parameters that MailOptions lacks. They are set before the session's Mail is called.
func (c *Conn) ExtraMailOptions() ExtraMailOptions { return c.tx.params }

// Context returns a context that ends when the server aborts the connection.
func (c *Conn) Context() context.Context { return c.ctx }

// Helo returns the argument of the last EHLO or HELO, and whether it was EHLO.
func (c *Conn) Helo() (name string, extended bool) { return c.hello.name, c.hello.extended }

// TLS returns the TLS state, or nil without TLS.
func (c *Conn) TLS() *tls.ConnectionState { return c.tls }

// Drain makes the connection close with 421 4.3.2 as soon as it has no open transaction.
func (c *Conn) Drain() {
	c.gate.mu.Lock()
	defer c.gate.mu.Unlock()
	c.gate.draining = true
	if c.gate.lingering {
		return
	}
	until := time.Unix(1, 0)
	if !c.gate.idle {
		until = time.Now().Add(min(c.o.IdleTimeout, drainingIdleTimeout))
	}
	_ = c.gate.conn.SetReadDeadline(until) // affects a read in progress
}

// Serve handles commands until the client quits, is disconnected or the context ends. It closes the
// connection.
func (c *Conn) Serve() {
	stop := context.AfterFunc(c.ctx, func() { _ = c.conn.Close() })
	defer stop()
	defer func() {
		c.logout()
		c.in.release()
		_ = c.conn.Close()
	}()
	if t, ok := c.conn.(*tls.Conn); ok && !c.handshake(t) {
		c.reportEnd()
		return
	}
	for c.sendGreeting(); !c.closing && c.handleNext(); {
	}
	c.reportEnd()
	if c.out.flush() == nil && c.closing {
		c.linger()
	}
}

// handleNext reads and handles one command, and reports whether the loop should continue.
func (c *Conn) handleNext() (keepOpen bool) {
	defer func() { keepOpen = c.handlePanic(recover()) || keepOpen }()
	cmd, err := c.readCommand()
	if err != nil {
		return c.handleReadError(err)
	}
	c.handle(cmd)
	return true
}

// handlePanic takes the result of recover. After a panic it logs it, replies 421 and returns true.
func (c *Conn) handlePanic(panicked any) bool {
	if panicked == nil {
		return false
	}
	c.o.log().Error("smtp session panicked", "panic", fmt.Sprint(panicked), "stack", string(debug.Stack()))
	c.replyStatus(421, 4, 3, 0, "Internal error, closing; try again later")
	return true
}

// readCommand returns the next command. It replies to malformed lines itself.
func (c *Conn) readCommand() (command, error) {
	if p := c.pending; p != nil {
		c.pending = nil
		c.current = currentCommand{verbLabel(p.verb), p.arg}
		return *p, nil
	}
	c.startTimeout(false)
	c.in.releaseLargeBuffer()
	for !c.closing {
		c.current = currentCommand{verb: "?"}
		cmd, err := c.parseLine(c.in.readLine(c.o.MaxCommandBytes))
		switch err {
		case nil:
			c.current = currentCommand{verbLabel(cmd.verb), cmd.arg}
			return cmd, nil
		case errTooLong, errBareLF, errBareCR, errNUL, errControl, errNotUTF8:
			c.rejectLine(err)
		case errProxyHeader:
			c.rejectProxyHeader()
		default:
			return command{}, err
		}
		c.startTimeout(false)
	}
	return command{}, io.EOF
}

// parseLine returns the command in a result of readLine. Like rejectLine, it is separate from readCommand so that
// its frame is not on the stack of an idle connection, which would then need a stack of twice the size.
func (c *Conn) parseLine(line []byte, err error) (command, error) {
	c.in.detectClientHello()
	if c.isProxyHeader(line) {
		return command{}, errProxyHeader
	}
	doubledCR := bytes.HasSuffix(line, []byte("\r"))
	line, err = c.trimLine(line, err)
	if err != nil {
		return command{}, err
	}
	if c.tolerant {
		line = repairCommand(line)
	}
	cmd, err := parseCommand(line)
	cmd.doubledCR = doubledCR
	if err == nil {
		c.transcribeCommand(&cmd)
	}
	return cmd, err
}

// rejectLine replies to a malformed command line.
func (c *Conn) rejectLine(err error) {
	c.transcribeCommand(&command{})
	text := "Syntax error: " + err.Error()
	if err == errTooLong {
		text = fmt.Sprintf("Line too long: at most %d octets", c.o.MaxCommandBytes)
	}
	c.replyStatus(500, 5, 5, 2, text)
}

// handleReadError queues a final reply for a read error if the client can still receive one, and reports
// whether it did.
func (c *Conn) handleReadError(err error) bool {
	c.current = currentCommand{verb: "?"}
	if c.closing {
		return false
	}
	c.progress.readError = err
	var timeout net.Error
	switch {
	case errors.Is(err, errDraining), c.gate.isDrainingAndIdle() && errors.Is(err, os.ErrDeadlineExceeded):
		c.replyStatus(421, 4, 3, 2, c.o.Hostname+" is shutting down, try another server")
	case errors.Is(err, errEndlessLine):
		c.replyStatus(500, 5, 5, 2, "Line too long, closing")
	case errors.Is(err, errSlow):
		c.replyStatus(421, 4, 4, 2, "Data rate too low, closing")
	case errors.As(err, &timeout) && timeout.Timeout():
		c.replyStatus(421, 4, 4, 2, "Idle timeout, closing")
	default:
		return false
	}
	c.closing = true
	return true
}

// reply queues a reply to the current command. It marks the connection for closing after 421, 521 or too many
// errors.
func (c *Conn) reply(code int, enhanced gosmtp.EnhancedCode, text string) {
	if c.closing {
		return
	}
	c.out.add(code, enhanced, text)
	if !c.tx.uncounted {
		c.o.observe(c.current.verb, code)
	}
	c.transcribeReply(code, enhanced, text)
	c.trackReply(code, enhanced, text)
	c.reportRejection(code, enhanced, text)
	if code == 421 || code == 521 {
		c.closing = true
	}
	if code < 500 || c.closing || c.tx.uncounted {
		return
	}
	c.errorCount++
	if c.hasTooManyErrors() {
		c.reply(421, gosmtp.EnhancedCode{4, 7, 0}, "Too many errors, closing")
	}
}

// hasTooManyErrors reports whether the client has reached the error limit. Every two recipients that the current
// transaction has accepted raise it by one, because a long list has some outdated addresses, whereas a client
// that guesses addresses is mostly wrong.
func (c *Conn) hasTooManyErrors() bool {
	return c.o.MaxErrors > 0 && c.errorCount >= c.o.MaxErrors+c.tx.recipients/2
}

// replyStatus is reply with the enhanced status code given as three numbers.
func (c *Conn) replyStatus(code, class, subject, detail int, text string) {
	c.reply(code, gosmtp.EnhancedCode{class, subject, detail}, text)
}

// replyError sends an SMTPError as the reply. Any other error is logged and becomes 451.
func (c *Conn) replyError(err error) {
	e, ok := errors.AsType[*gosmtp.SMTPError](err)
	if !ok {
		c.o.log().Error("smtp session failed", "error", err)
		c.replyStatus(451, 4, 3, 0, "Internal error, try again later")
		return
	}
	c.transcript.untrustedReply = !slices.Contains(errorReplies[:], *e)
	c.reply(e.Code, enhancedCode(e), e.Message)
	c.transcript.untrustedReply = false
}

// startTimeout starts the timeout for a command, or for content. It is not inlined for the same reason that
// parseLine is separate from readCommand.
//
//go:noinline
func (c *Conn) startTimeout(content bool) {
	c.wait = readWait{isContent: content, startedAt: time.Now(), startOffset: c.in.totalBytes}
}

// beforeRead flushes the replies and sets the deadline of the next read.
func (c *Conn) beforeRead() error {
	if err := c.out.flush(); err != nil {
		return err
	}
	c.gate.mu.Lock()
	defer c.gate.mu.Unlock()
	if c.gate.draining && c.gate.idle {
		return errDraining
	}
	timeout := c.o.IdleTimeout
	if c.gate.draining {
		timeout = min(timeout, drainingIdleTimeout)
	}
	deadline := c.wait.startedAt.Add(timeout)
	if c.wait.isContent {
		now := time.Now()
		allowance := (c.in.totalBytes - c.wait.startOffset) / c.o.minRate()
		deadline = c.wait.startedAt.Add(c.o.IdleTimeout + time.Duration(allowance)*time.Second)
		if now.After(deadline) {
			return errSlow
		}
		if idleDeadline := now.Add(timeout); idleDeadline.Before(deadline) {
			deadline = idleDeadline
		}
	}
	return c.conn.SetReadDeadline(deadline)
}

// isDrainingAndIdle reports whether the connection is draining and has no open transaction.
func (g *drainGate) isDrainingAndIdle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.draining && g.idle
}

// set records whether the connection is between transactions, and the net.Conn that Drain must interrupt.
func (g *drainGate) set(idle bool, conn net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.idle = idle
	g.conn = conn
}

// linger half-closes the connection and briefly discards input. Closing with unread input would reset the
// connection and lose the final reply.
func (c *Conn) linger() {
	const maxBytes, timeout = 256 << 10, time.Second
	half, ok := c.conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	c.gate.mu.Lock()
	c.gate.lingering = true
	err := c.conn.SetReadDeadline(time.Now().Add(timeout))
	c.gate.mu.Unlock()
	if err == nil {
		_, _ = io.CopyN(io.Discard, c.conn, maxBytes)
	}
}

// logout ends the current session, if any.
func (c *Conn) logout() {
	if c.session != nil {
		_ = c.session.Logout() // go-smtp gives this error no meaning
		c.session = nil
	}
}
