package submit

import (
	"bufio"
	"context"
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

	"quorumta/mail"
)

const (
	// silence is how long a node may say nothing, and take nothing. It answers by itself
	// where it has no majority.
	silence = 2 * time.Minute
	// atOnce is how many commands are sent before their replies are read: so many fit into
	// the buffers of both sides.
	atOnce = 100
)

// session is a conversation with a node.
type session struct {
	conn net.Conn
	text *textproto.Conn
	// offers are the extensions of SMTP, by their keywords.
	offers map[string]string
	// domain is what names without one get in the envelope, "" where the node does that.
	domain string
}

// path is an address as the node is to have it.
func (s *session) path(a mail.Address) string {
	if !a.IsNull() && a.Domain == "" {
		a.Domain = s.domain
	}
	return "<" + a.String() + ">"
}

// patient is a connection that ends when the other side is silent for too long.
type patient struct{ net.Conn }

func (p patient) Read(b []byte) (int, error) {
	if err := p.SetReadDeadline(time.Now().Add(silence)); err != nil {
		return 0, err
	}
	return p.Conn.Read(b)
}

func (p patient) Write(b []byte) (int, error) {
	if err := p.SetWriteDeadline(time.Now().Add(silence)); err != nil {
		return 0, err
	}
	return p.Conn.Write(b)
}

// open connects to a node and is greeted. An error says why it takes no mail now.
func (n *Node) open(ctx context.Context, host string) (*session, error) {
	conn, err := n.Dial(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{conn: conn, text: textproto.NewConn(patient{conn}), domain: n.Domain}
	if err := s.greeted(n, host); err != nil {
		return nil, errors.Join(err, s.text.Close())
	}
	return s, nil
}

func (s *session) greeted(n *Node, host string) error {
	if err := s.expect(220); err != nil {
		return err
	}
	if err := s.hello(host); err != nil || n.TLS == nil {
		return err
	}
	if _, ok := s.offers["STARTTLS"]; !ok {
		if n.RequireTLS {
			return errors.New("the node does not offer STARTTLS, which the tls setting requires")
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
	secured := tls.Client(patient{s.conn}, n.TLS)
	if err := secured.Handshake(); err != nil {
		return fmt.Errorf("STARTTLS: %w", err)
	}
	s.conn, s.text = secured, textproto.NewConn(secured)
	return s.hello(host)
}

func (s *session) hello(host string) error {
	if err := s.write("EHLO " + host); err != nil {
		return err
	}
	r, err := s.reply()
	if err != nil {
		return err
	}
	if !r.Positive() {
		return refusal{r}
	}
	s.offers = map[string]string{}
	for line := range strings.Lines(r.Text) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		s.offers[strings.ToUpper(keyword)] = value
	}
	return nil
}

// refusal is a reply as an error.
type refusal struct{ mail.Reply }

func (r refusal) Error() string { return mail.Printable(r.String()) }

func (s *session) expect(code int) error {
	r, err := s.reply()
	if err == nil && r.Code != code {
		err = refusal{r}
	}
	return err
}

// enhanced is the status code at the beginning of a reply's line (RFC 2034).
var enhanced = regexp.MustCompile(`(?m)^([245]\.\d{1,3}\.\d{1,3})(?: |$)`)

// reply reads one.
func (s *session) reply() (mail.Reply, error) {
	code, text, err := s.text.ReadResponse(0)
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("the node closed the connection")
		}
		return mail.Reply{}, err
	}
	r := mail.Reply{Code: code, Text: text}
	if m := enhanced.FindStringSubmatch(text); m != nil {
		r.Enhanced, r.Text = m[1], enhanced.ReplaceAllString(text, "")
	}
	return r, nil
}

func (s *session) write(commands ...string) error {
	for _, c := range commands {
		if _, err := s.text.W.WriteString(c + "\r\n"); err != nil {
			return err
		}
	}
	return s.text.W.Flush()
}

// command has the replies to some commands, which are sent together where the node allows it (RFC
// 2920).
func (s *session) command(commands ...string) ([]mail.Reply, error) {
	together := 1
	if _, ok := s.offers["PIPELINING"]; ok {
		together = atOnce
	}
	replies := make([]mail.Reply, 0, len(commands))
	for len(commands) > 0 {
		n := min(together, len(commands))
		if err := s.write(commands[:n]...); err != nil {
			return nil, err
		}
		for range n {
			r, err := s.reply()
			if err != nil {
				return nil, err
			}
			replies = append(replies, r)
		}
		commands = commands[n:]
	}
	return replies, nil
}

// words are what NOTIFY and RET may have: others do not get into a command.
var words = regexp.MustCompile(`^[A-Z]+(,[A-Z]+)*$`)

// queued is for how long a message waits that is only to be queued, in seconds: about as long as
// until the next run of the queue elsewhere.
const queued = 1800

// mail is the command that begins a transaction.
func (s *session) mail(m *Message, from mail.Address, c *content) string {
	line := "MAIL FROM:" + s.path(from)
	add := func(keyword, parameter string, wanted bool) {
		if _, ok := s.offers[keyword]; ok && wanted {
			line += " " + parameter
		}
	}
	add("SIZE", "SIZE="+strconv.FormatInt(c.size(), 10), true)
	add("8BITMIME", "BODY=8BITMIME", c.eightBit)
	add("SMTPUTF8", "SMTPUTF8", m.utf8())
	// What is offered is the longest time, and when that ends.
	if most, _, _ := strings.Cut(s.offers["FUTURERELEASE"], " "); m.Queued && most != "" {
		if n, err := strconv.Atoi(most); err == nil {
			line += " HOLDFOR=" + strconv.Itoa(min(n, queued))
			add("XQUEUEONLY", "XQUEUEONLY", true) // so that "sendmail -q" can deliver it earlier
		}
	}
	add("DSN", "RET="+m.Return, words.MatchString(m.Return))
	add("DSN", "ENVID="+mail.XText(m.EnvelopeID), m.EnvelopeID != "")
	return line
}

// rcpt is the command that names a recipient.
func (s *session) rcpt(m *Message, to mail.Address) string {
	line := "RCPT TO:" + s.path(to)
	if _, ok := s.offers["DSN"]; ok && words.MatchString(m.Notify) {
		line += " NOTIFY=" + m.Notify
	}
	return line
}

// data sends the content and returns what is said of it.
func (s *session) data(c *content) (mail.Reply, error) {
	replies, err := s.command("DATA")
	if err != nil {
		return mail.Reply{}, err
	}
	if replies[0].Code != 354 {
		return replies[0], nil
	}
	w := s.text.DotWriter()
	if _, err := io.Copy(w, bufio.NewReaderSize(c.reader(), 32<<10)); err != nil {
		return mail.Reply{}, err
	}
	if err := w.Close(); err != nil {
		return mail.Reply{}, err
	}
	return s.reply()
}

func (s *session) close() {
	_ = s.write("QUIT") // it has nothing to say that matters
	_ = s.text.Close()
}
