package sink

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// session is one connection. It belongs to one goroutine.
type session struct {
	ctx  context.Context
	sink *Sink
	// nc carries the session, with TLS after STARTTLS. raw is the underlying connection, which the sink
	// tracks.
	nc  net.Conn
	raw net.Conn
	r   *bufio.Reader
	w   *bufio.Writer
	// helo is the client's HELO name, truncated to maxHelo bytes.
	helo string
	// inTransaction is set once MAIL is accepted. to lists the recipients accepted since.
	inTransaction bool
	to            []string
	// from is the argument of MAIL.
	from []byte
	// rcpts has the arguments of the accepted RCPT commands. It is nil without Options.OnTransaction.
	rcpts []string
	// began is when MAIL was accepted.
	began time.Time
	// head is the header of the current message, up to about maxHead bytes.
	head         []byte
	headComplete bool // head is complete
	size         int64
	// quit is set once the session no longer counts as open.
	quit bool
}

const (
	maxHead       = 64 << 10
	maxRecipients = 10_000
	maxHelo       = 255
)

// Errors that end a session.
var (
	errQuit    = errors.New("the client sent QUIT")
	errStalled = errors.New("held silent")
	errClosed  = errors.New("closed after the final dot")
)

func newSession(ctx context.Context, s *Sink, nc net.Conn) *session {
	return &session{ctx: ctx, sink: s, nc: nc, raw: nc,
		r: bufio.NewReaderSize(nc, 16<<10), w: bufio.NewWriterSize(nc, 1<<10)}
}

// markClosed removes the session from the count of open ones. It is idempotent.
func (s *session) markClosed() {
	if !s.quit {
		s.quit = true
		s.sink.tally.update(func(t *Stats) { t.Open-- })
	}
}

// serve runs the session until it ends.
func (s *session) serve() {
	defer s.markClosed()
	if s.refuseExcessConnection() {
		return
	}
	s.reply("220 sink.bench.example ESMTP")
	for {
		line, err := s.readLine()
		if err == nil {
			err = s.handleCommand(line)
		}
		if errors.Is(err, errStalled) {
			if s.sink.markSilent(s.raw) {
				s.nc.SetDeadline(time.Time{})
				io.Copy(io.Discard, s.nc)
			}
			return
		}
		if err != nil {
			return
		}
	}
}

// reply buffers a reply, which is sent when no more input is pending (RFC 2920, section 3.2).
func (s *session) reply(text string) {
	s.w.WriteString(text)
	s.w.WriteString("\r\n")
}

// flush sends the buffered replies, or returns errStalled in Silent mode.
func (s *session) flush() error {
	m := s.sink.Mode()
	if m.Action == Silent {
		return errStalled
	}
	if m.RoundTrip > 0 && s.w.Buffered() > 0 && !s.pause(time.Duration(m.RoundTrip)) {
		return errQuit
	}
	return s.w.Flush()
}

// readLine reads a command without its line ending.
func (s *session) readLine() ([]byte, error) {
	if s.r.Buffered() == 0 {
		if err := s.flush(); err != nil {
			return nil, err
		}
		s.nc.SetDeadline(time.Now().Add(s.sink.o.IdleTimeout))
	}
	line, err := s.r.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// handleCommand executes one SMTP command. An error ends the session.
func (s *session) handleCommand(line []byte) error {
	verb, rest, _ := bytes.Cut(line, []byte(" "))
	switch string(bytes.ToUpper(verb)) {
	case "EHLO", "LHLO":
		s.greet(rest)
		s.reply("250-sink.bench.example\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n" +
			"250-ENHANCEDSTATUSCODES\r\n250-CHUNKING\r\n" + s.dsnOffer() + s.startTLSOffer() + "250 SIZE 0")
	case "STARTTLS":
		return s.startTLS()
	case "HELO":
		s.greet(rest)
		s.reply("250 sink.bench.example")
	case "MAIL":
		s.reset()
		s.inTransaction = true
		s.began = time.Now()
		s.from = append(s.from[:0], rest...)
		s.reply("250 2.1.0 Ok")
	case "RCPT":
		s.rcpt(rest)
	case "DATA":
		return s.data()
	case "BDAT":
		return s.bdat(rest)
	case "RSET":
		s.reset()
		s.reply("250 2.0.0 Ok")
	case "NOOP":
		s.reply("250 2.0.0 Ok")
	case "QUIT":
		s.markClosed() // before the reply, since the client may then check the count
		s.reply("221 2.0.0 Bye")
		s.w.Flush()
		return errQuit
	default:
		s.reply("502 5.5.1 Not known here")
	}
	return nil
}

// dsnOffer returns the DSN line of the EHLO reply, or "" if nobody looks at the parameters.
func (s *session) dsnOffer() string {
	if s.sink.o.OnTransaction == nil {
		return ""
	}
	return "250-DSN\r\n"
}

// startTLSOffer returns the STARTTLS line of the EHLO reply, or "" if TLS is unavailable or already active.
func (s *session) startTLSOffer() string {
	if s.sink.o.TLS == nil || s.nc != s.raw {
		return ""
	}
	return "250-STARTTLS\r\n"
}

// startTLS handles STARTTLS (RFC 3207).
func (s *session) startTLS() error {
	if s.startTLSOffer() == "" {
		s.reply("503 5.5.1 Not now")
		return nil
	}
	s.reply("220 2.0.0 Go on")
	if err := s.flush(); err != nil {
		return err
	}
	s.reset()
	s.nc = tls.Server(s.raw, s.sink.o.TLS)
	s.r.Reset(s.nc) // discard input received before the handshake
	s.w.Reset(s.nc)
	return nil
}

// greet handles HELO or EHLO: it resets the transaction and records the client's name.
func (s *session) greet(name []byte) {
	s.reset()
	s.helo = string(name[:min(len(name), maxHelo)])
}

// reset clears the current transaction.
func (s *session) reset() {
	s.inTransaction = false
	s.headComplete = false
	s.size = 0
	s.to = s.to[:0]
	s.rcpts = nil
	s.head = s.head[:0]
}

// rcpt handles RCPT according to the sink's mode.
func (s *session) rcpt(rest []byte) {
	_, after, ok := bytes.Cut(rest, []byte("<"))
	end := bytes.LastIndexByte(after, '>')
	m := s.sink.Mode()
	switch {
	case !s.inTransaction:
		s.reply("503 5.5.1 MAIL first")
	case !ok || end <= 0:
		s.reply("501 5.1.3 Bad address")
	case m.Deny != "" && strings.HasPrefix(s.helo, m.Deny+"."):
		s.reply("554 5.7.1 Relay access denied")
	case hasLocalSuffix(after[:end], m.BusySuffix):
		s.sink.tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("450 4.2.1 Mailbox busy")
	case string(after[:end]) == m.Unknown, hasLocalSuffix(after[:end], m.UnknownSuffix):
		s.sink.tally.update(func(t *Stats) { t.Rejected++ })
		s.reply("550 5.1.1 User unknown")
	case len(s.to) >= maxRecipients:
		s.reply("452 4.5.3 Too many recipients")
	case s.applyGreylisting(m, after[:end]):
		s.sink.tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("450 4.2.0 Greylisted, try again later")
	case m.appliesAt(AtRcpt, s.from) && m.triggers(Defer):
		s.sink.tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("451 4.7.1 Deferred as asked")
	case m.appliesAt(AtRcpt, s.from) && m.triggers(Reject):
		s.sink.tally.update(func(t *Stats) { t.Rejected++ })
		s.reply("550 5.1.1 Rejected as asked")
	default:
		s.to = append(s.to, string(after[:end]))
		if s.sink.o.OnTransaction != nil {
			s.rcpts = append(s.rcpts, string(rest))
		}
		s.reply("250 2.1.5 Ok")
	}
}

// data handles DATA and reads the content through the final dot.
func (s *session) data() error {
	if len(s.to) == 0 {
		s.reply("503 5.5.1 No recipients")
		return nil
	}
	s.reply("354 Go on")
	if err := s.flush(); err != nil {
		return err
	}
	s.nc.SetDeadline(time.Now().Add(s.sink.o.IdleTimeout))
	start := true // at the start of a line
	for {
		line, err := s.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		if start && string(line) == ".\r\n" {
			return s.finishMessage()
		}
		if start && line[0] == '.' { // RFC 5321, section 4.5.2
			line = line[1:]
		}
		s.consume(line)
		start = err == nil
	}
}

// bdat handles BDAT and reads one chunk (RFC 3030).
func (s *session) bdat(rest []byte) error {
	size, option, _ := bytes.Cut(rest, []byte(" "))
	n, err := strconv.ParseInt(string(size), 10, 64)
	if err != nil || n < 0 {
		s.reply("501 5.5.4 BDAT wants a size")
		s.w.Flush()
		return errQuit // the chunk cannot be distinguished from commands
	}
	last := len(option) > 0
	for n > 0 {
		chunk, err := s.r.Peek(int(min(n, int64(max(s.r.Buffered(), 1)))))
		if err != nil {
			return err
		}
		s.consume(chunk)
		s.r.Discard(len(chunk))
		n -= int64(len(chunk))
	}
	if len(s.to) == 0 {
		s.reply("503 5.5.1 No recipients")
		return nil
	}
	if last {
		return s.finishMessage()
	}
	s.reply("250 2.0.0 Ok")
	return nil
}

// consume counts the next piece of content and collects the header.
func (s *session) consume(p []byte) {
	s.size += int64(len(p))
	if s.headComplete {
		return
	}
	// The empty line that ends the header may start in the previous piece.
	from := max(len(s.head)-3, 0)
	s.head = append(s.head, p...)
	if bytes.HasPrefix(s.head, []byte("\r\n")) || len(s.head) >= maxHead {
		s.headComplete = true
	}
	if i := bytes.Index(s.head[from:], []byte("\r\n\r\n")); i >= 0 {
		s.head = s.head[:from+i+2]
		s.headComplete = true
	}
}

// finishMessage counts a complete message and replies according to the sink's mode. It returns an error if the
// session must end or stall without a reply.
func (s *session) finishMessage() error {
	m := s.sink.Mode()
	if m.Delay > 0 && !s.pause(time.Duration(m.Delay)) {
		return errQuit
	}
	defer s.reset()
	tally := s.sink.tally
	if s.sink.o.OnHeader != nil {
		s.sink.o.OnHeader(s.head)
	}
	if s.sink.o.OnTransaction != nil {
		s.sink.o.OnTransaction(Transaction{ID: benchID(s.head), Helo: s.helo, Mail: string(s.from), Rcpts: s.rcpts, Header: string(s.head)})
	}
	switch {
	case m.hasError():
		tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("451 4.3.0 Internal error")
	case !s.sink.admission.allowMessage(m.Rate, time.Now()):
		tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("454 4.7.0 Throttling failure: Maximum sending rate exceeded")
	case m.appliesAt(AtDot, s.from) && m.triggers(Defer):
		tally.update(func(t *Stats) { t.Deferred++ })
		s.reply("451 4.7.1 Deferred as asked")
	case m.appliesAt(AtDot, s.from) && m.triggers(Reject):
		tally.update(func(t *Stats) { t.Rejected++ })
		s.reply("554 5.7.1 Rejected as asked")
	case m.triggers(Close):
		if m.Count {
			tally.count(benchID(s.head), s.helo, s.to, s.size)
		}
		tally.update(func(t *Stats) { t.Closed++ })
		return errClosed
	case m.Action == Silent:
		return errStalled
	// Acknowledge the message without recording it, which simulates lost mail.
	case m.DropEvery > 0 && s.sink.drops.Add(1)%m.DropEvery == 0:
		tally.update(func(t *Stats) { t.Dropped++ })
		s.reply("250 2.0.0 Ok")
	default:
		tally.count(benchID(s.head), s.helo, s.to, s.size)
		tally.update(func(t *Stats) { t.Busy += Duration(time.Since(s.began)) })
		s.reply("250 2.0.0 Ok")
	}
	return nil
}

// pause waits for d and reports whether it did so before the sink stopped.
func (s *session) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.ctx.Done():
		return false
	}
}

const idField = "X-Bench-ID:"

// benchID returns the X-Bench-ID value in a message header, or "".
func benchID(head []byte) string {
	for len(head) > 0 {
		line, rest, _ := bytes.Cut(head, []byte("\r\n"))
		if len(line) >= len(idField) && bytes.EqualFold(line[:len(idField)], []byte(idField)) {
			return string(bytes.TrimSpace(line[len(idField):]))
		}
		head = rest
	}
	return ""
}
