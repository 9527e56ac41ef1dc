package submit

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"regexp"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/crlf"
	"quorumta/mail"
	"quorumta/mail/submission"
)

const (
	// ioTimeout limits each read and write. A node that has lost quorum replies sooner than this.
	ioTimeout = 2 * time.Minute
	// maxPipelined is the number of commands sent before their replies are read. That many fit in the buffers
	// on both sides.
	maxPipelined = 100
)

// session is an SMTP session with a node.
type session struct {
	conn net.Conn
	text *textproto.Conn
	// extensions maps the keywords of the advertised extensions to their parameters.
	extensions map[string]string
	// domain qualifies bare envelope addresses. If it is "", the node does so.
	domain string
	// broken is set once the node has ended the session or an exchange has failed. A later reply could then belong
	// to an earlier command.
	broken bool
}

// formatPath returns an address in angle brackets, qualified with the session's domain if it has none.
func (s *session) formatPath(a mail.Address) string {
	if !a.IsNull() && a.Domain == "" {
		a.Domain = s.domain
	}
	return "<" + a.String() + ">"
}

// deadlineConn is a connection that applies ioTimeout to every read and write.
type deadlineConn struct{ net.Conn }

func (c deadlineConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(ioTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c deadlineConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(ioTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// openSession completes the greeting, EHLO and any STARTTLS.
func (g greetingResult) openSession(host string) (*session, error) {
	if g.err != nil {
		return nil, g.err
	}
	s := &session{conn: g.conn, text: textproto.NewConn(deadlineConn{g.conn}), domain: g.node.Domain}
	s.text.R = g.input
	if err := s.handshake(g.node, host); err != nil {
		return nil, errors.Join(err, s.text.Close())
	}
	return s, nil
}

// handshake reads the greeting, sends EHLO and starts TLS if it is configured and offered.
func (s *session) handshake(n *Node, host string) error {
	if err := s.expect(220); err != nil {
		return err
	}
	if err := s.hello(host); err != nil || n.TLS == nil {
		return err
	}
	if _, ok := s.extensions["STARTTLS"]; !ok {
		if n.RequireTLS {
			return errors.New("the node does not offer STARTTLS, which the \"tls\" setting requires")
		}
		return nil
	}
	if err := s.write("STARTTLS"); err != nil {
		return err
	}
	if err := s.expect(220); err != nil {
		return err
	}
	if s.text.R.Buffered() > 0 {
		return errors.New("the node sent unexpected data between STARTTLS and the handshake")
	}
	secured := tls.Client(deadlineConn{s.conn}, n.TLS)
	if err := secured.Handshake(); err != nil {
		return fmt.Errorf("STARTTLS failed: %w", err)
	}
	s.conn = secured
	s.text = textproto.NewConn(secured)
	return s.hello(host)
}

// hello sends EHLO and records the advertised extensions.
func (s *session) hello(host string) error {
	if err := s.write("EHLO " + host); err != nil {
		return err
	}
	r, err := s.readReply()
	if err != nil {
		return err
	}
	if !r.Positive() {
		return replyError{r}
	}
	s.extensions = map[string]string{}
	for line := range strings.Lines(r.Text) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		s.extensions[strings.ToUpper(keyword)] = value
	}
	return nil
}

// replyError is an unexpected SMTP reply used as an error.
type replyError struct{ mail.Reply }

func (r replyError) Error() string { return mail.Printable(r.String()) }

// expect reads a reply and returns an error unless it has the given code.
func (s *session) expect(code int) error {
	r, err := s.readReply()
	if err == nil && r.Code != code {
		err = replyError{r}
	}
	return err
}

// enhancedCodePattern matches the enhanced status code at the start of a reply line (RFC 2034).
var enhancedCodePattern = regexp.MustCompile(`(?m)^([245]\.\d{1,3}\.\d{1,3})(?: |$)`)

// readReply reads one reply and extracts its enhanced status code. A 421 reply marks the session as broken, because the
// server then closes the connection.
func (s *session) readReply() (mail.Reply, error) {
	code, text, err := s.text.ReadResponse(0)
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = errClosed
		}
		return mail.Reply{}, err
	}
	s.broken = s.broken || code == 421
	r := mail.Reply{Code: code, Text: text}
	if m := enhancedCodePattern.FindStringSubmatch(text); m != nil {
		r.Enhanced = m[1]
		r.Text = enhancedCodePattern.ReplaceAllString(text, "")
	}
	return r, nil
}

// write sends command lines without reading their replies.
func (s *session) write(commands ...string) error {
	for _, c := range commands {
		if _, err := s.text.W.WriteString(c + "\r\n"); err != nil {
			return err
		}
	}
	return s.text.W.Flush()
}

// runCommands sends commands and returns their replies, using pipelining (RFC 2920) if the node offers it. With an
// error, it returns the replies that have arrived.
func (s *session) runCommands(commands ...string) ([]mail.Reply, error) {
	batchSize := 1
	if _, ok := s.extensions["PIPELINING"]; ok {
		batchSize = maxPipelined
	}
	replies := make([]mail.Reply, 0, len(commands))
	for len(commands) > 0 {
		n := min(batchSize, len(commands))
		if err := s.write(commands[:n]...); err != nil {
			return replies, err
		}
		for range n {
			r, err := s.readReply()
			if err != nil {
				return replies, err
			}
			replies = append(replies, r)
		}
		commands = commands[n:]
	}
	return replies, nil
}

// keywordList matches the allowed form of NOTIFY and RET values. Other values are never sent.
var keywordList = regexp.MustCompile(`^[A-Z]+(,[A-Z]+)*$`)

// queueOnlyHoldSeconds is how long a queue-only message is held, roughly the interval between queue runs in
// other MTAs.
const queueOnlyHoldSeconds = 1800

// mailCommand returns the MAIL command with the parameters that the node supports.
func (s *session) mailCommand(m *Message, from mail.Address, c *content) string {
	line := "MAIL FROM:" + s.formatPath(from)
	add := func(keyword, parameter string, wanted bool) {
		if _, ok := s.extensions[keyword]; ok && wanted {
			line += " " + parameter
		}
	}
	add("SIZE", "SIZE="+strconv.FormatInt(c.size(), 10), true)
	add("8BITMIME", "BODY=8BITMIME", c.eightBit)
	add("SMTPUTF8", "SMTPUTF8", m.needsUTF8())
	// FUTURERELEASE advertises the maximum hold interval, followed by the latest release time.
	if maxHold, _, _ := strings.Cut(s.extensions["FUTURERELEASE"], " "); m.QueueOnly && maxHold != "" {
		if n, err := strconv.Atoi(maxHold); err == nil {
			line += " HOLDFOR=" + strconv.Itoa(min(n, queueOnlyHoldSeconds))
			add("XQUEUEONLY", "XQUEUEONLY", true) // so that "sendmail -q" can deliver it earlier
		}
	}
	add("XRETRYTOKEN", "XRETRYTOKEN="+m.retryToken(), m.ID != "")
	add("DSN", "RET="+m.Return, keywordList.MatchString(m.Return))
	add("DSN", "ENVID="+mail.EncodeXText(m.EnvelopeID), m.EnvelopeID != "")
	return line
}

// rcptCommand returns the RCPT command for one recipient.
func (s *session) rcptCommand(m *Message, to mail.Address) string {
	line := "RCPT TO:" + s.formatPath(to)
	if _, ok := s.extensions["DSN"]; ok && keywordList.MatchString(m.Notify) {
		line += " NOTIFY=" + m.Notify
	}
	return line
}

// sendQueueFile passes q to the node, for the current transaction.
func (s *session) sendQueueFile(q submission.QueueFile) error {
	replies, err := s.runCommands(q.Commands()...)
	for _, r := range replies {
		if !r.Positive() {
			return replyError{r}
		}
	}
	return err
}

// sendData sends DATA and the content, and returns the final reply.
func (s *session) sendData(c *content) (mail.Reply, error) {
	replies, err := s.runCommands("DATA")
	if err != nil {
		return mail.Reply{}, err
	}
	if replies[0].Code != 354 {
		return replies[0], nil
	}
	if err := crlf.WriteData(s.text.W, bufio.NewReaderSize(c.reader(), 32<<10)); err != nil {
		return mail.Reply{}, err
	}
	return s.readReply()
}

// close sends QUIT and closes the connection.
func (s *session) close() {
	_ = s.write("QUIT") // the reply does not matter
	_ = s.text.Close()
}
