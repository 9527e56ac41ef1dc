package sendapi

import (
	"errors"
	"fmt"
	"net/textproto"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/internal/crlf"
	"quorumta/mail"
)

// sessionTimeout limits the internal SMTP session. The relay normally replies long before.
const sessionTimeout = 10 * time.Minute

// messageTooBig is the enhanced status code for a message that exceeds the size limit (RFC 3463, section 3.4).
const messageTooBig = "5.3.4"

// submission is a message that is ready to be submitted over SMTP.
type submission struct {
	from mail.Address
	// to lists the envelope recipients.
	to      []recipient
	content *Content
	// encode, if set, produces the content once the recipients have been accepted. Until then,
	// minSize stands in for its size.
	encode  func() error
	minSize int
	utf8    bool
	// sendAt is the scheduled send time, or zero to send immediately.
	sendAt time.Time
	// checkKey, if set, returns an error unless the caller's API key is still valid.
	checkKey func() error
}

// recheckKey returns the result of p.checkKey, if that is set.
func (p *submission) recheckKey() error {
	if p.checkKey == nil {
		return nil
	}
	return p.checkKey()
}

// recipient is an envelope recipient and its path in the request, such as "to[1]", for error messages.
type recipient struct {
	mail.Address
	path string
}

// rejection is the relay's rejection of a message. about is the path of the offending request field, or "".
type rejection struct {
	path string
	mail.Reply
}

// Error implements error.
func (r rejection) Error() string {
	text := mail.Printable(strings.ReplaceAll(r.String(), "\n", " "))
	if r.path != "" {
		text = r.path + ": " + text
	}
	return text
}

// code maps the SMTP reply to an API error code, which distinguishes the application's errors from temporary
// failures.
func (r rejection) code() connect.Code {
	switch {
	case r.Enhanced == "4.5.3": // too many recipients, which a retry will not fix
		return connect.CodeInvalidArgument
	// X.7.Y is a policy status (RFC 3463, section 3.8), such as a rate limit if it is temporary.
	case r.Code/100 == 4 && strings.HasPrefix(r.Enhanced, "4.7."):
		return connect.CodeResourceExhausted
	case r.Code/100 != 5:
		return connect.CodeUnavailable
	case strings.HasPrefix(r.Enhanced, "5.7."):
		return connect.CodePermissionDenied
	}
	return connect.CodeInvalidArgument
}

// apiError converts the rejection. retryAt is the argument of Client.OnLimited, or nil if that was not called.
func (r rejection) apiError(retryAt *time.Time, now time.Time) error {
	if retryAt != nil && r.path == "from" { // limits are checked with the sender, who is not at fault
		r.path = ""
	}
	switch {
	case retryAt != nil && !retryAt.IsZero() && r.Code/100 == 4:
		return newLimitError(r, retryAt.Sub(now))
	case r.code() == connect.CodeResourceExhausted:
		return newLimitError(r, unknownDelay)
	}
	return api.NewError(r.code(), r)
}

// smtpClient is the client side of an internal SMTP session with the relay.
type smtpClient struct{ *textproto.Conn }

var (
	enhancedCodePattern = regexp.MustCompile(`(?m)^([245]\.\d{1,3}\.\d{1,3}) `)
	queuedAsPattern     = regexp.MustCompile(`queued as ([0-9a-z]{20})$`)
)

// readReply reads a reply and returns its text. If its class (the first digit) is unexpected, it returns a
// rejection that blames the request field named by path.
func (c smtpClient) readReply(path string, class int) (string, error) {
	code, text, err := c.ReadResponse(0)
	if err != nil {
		return "", fmt.Errorf("cannot submit the message: the node's SMTP server did not reply: %w", err)
	}
	r := mail.Reply{Code: code, Text: text}
	if m := enhancedCodePattern.FindStringSubmatch(text); m != nil {
		r.Enhanced = m[1]
		r.Text = enhancedCodePattern.ReplaceAllString(text, "")
	}
	if r.Enhanced == messageTooBig { // the size is declared with the sender, who is not at fault
		path = ""
	}
	if code/100 != class {
		return "", rejection{path, r}
	}
	return text, nil
}

// exchange sends a command and reads its reply.
func (c smtpClient) exchange(path string, class int, format string, args ...any) (string, error) {
	if err := c.PrintfLine(format, args...); err != nil {
		return "", fmt.Errorf("cannot pass the message to the node's SMTP server: %w", err)
	}
	return c.readReply(path, class)
}

// submitSMTP submits a message through an internal SMTP session, for all recipients or, on error, for none.
// The ID is empty if a rule discarded the message.
func (s *Server) submitSMTP(c Client, p *submission) (id mail.MessageID, err error) {
	for _, r := range p.to {
		c.Recipients = append(c.Recipients, r.Address.String())
	}
	var retryAt atomic.Pointer[time.Time]
	c.OnLimited = func(at time.Time) { retryAt.Store(&at) }
	conn, err := s.o.Connect(c)
	if err != nil {
		return "", api.NewError(connect.CodeUnavailable, err)
	}
	d := smtpClient{textproto.NewConn(conn)}
	defer d.Close()
	if err := conn.SetDeadline(time.Now().Add(sessionTimeout)); err != nil {
		return "", err
	}
	text, err := d.transact(c.Name, p)
	if rejected, ok := errors.AsType[rejection](err); ok {
		if err := p.recheckKey(); err != nil { // the session has refused a credential that was revoked meanwhile
			return "", err
		}
		return "", rejected.apiError(retryAt.Load(), s.now())
	}
	if err != nil {
		return "", err
	}
	if m := queuedAsPattern.FindStringSubmatch(text); m != nil {
		id = mail.MessageID(m[1])
	}
	return id, nil
}

// transact runs the SMTP transaction for p and returns the text of the final reply.
func (c smtpClient) transact(name string, p *submission) (string, error) {
	if _, err := c.readReply("", 2); err != nil {
		return "", err
	}
	if _, err := c.exchange("", 2, "EHLO %s", name); err != nil {
		return "", err
	}
	size := int64(p.minSize)
	if p.content != nil {
		size = p.content.Size()
	}
	parameters := fmt.Sprintf(" SIZE=%d", size)
	if p.utf8 {
		parameters += " SMTPUTF8"
	}
	if !p.sendAt.IsZero() {
		parameters += " HOLDUNTIL=" + p.sendAt.UTC().Format(time.RFC3339Nano)
	}
	if _, err := c.exchange("from", 2, "MAIL FROM:<%s>%s", p.from, parameters); err != nil {
		return "", err
	}
	if err := p.recheckKey(); err != nil { // MAIL may have waited for a configuration that revokes the key
		return "", err
	}
	for _, r := range p.to {
		if _, err := c.exchange(r.path, 2, "RCPT TO:<%s>", r.Address); err != nil {
			return "", err
		}
	}
	if p.encode != nil {
		if err := p.encode(); err != nil {
			return "", err
		}
	}
	if _, err := c.exchange("", 3, "DATA"); err != nil {
		return "", err
	}
	if err := crlf.WriteData(c.W, p.content); err != nil {
		return "", fmt.Errorf("cannot pass the message to the node's SMTP server: %w", err)
	}
	return c.readReply("", 2)
}
