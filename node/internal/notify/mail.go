package notify

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"quorumta/delivery/egress"
	"quorumta/internal/config"
	"quorumta/mail"
)

// errPartial means that somebody has the notification, so that it is not sent again.
var errPartial = errors.New("only some members of the alias were reached")

// mailer sends notifications to one recipient.
type mailer struct {
	env      Environment
	settings config.AlertMail
	from, to mail.Address
}

// send delivers m to the configured host, or else as the routers say.
func (s mailer) send(ctx context.Context, m *notification) error {
	if s.settings.Host == "" {
		accepted, err := s.env.Route(ctx, s.from, s.to, s.compose(m))
		if err != nil && accepted > 0 {
			return fmt.Errorf("%w: %w", errPartial, err)
		}
		return err
	}
	err := s.submit(ctx, m)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s did not respond in time", s.settings.Host)
	}
	return fmt.Errorf("%s: %w", s.settings.Host, err)
}

// compose returns m as a plain-text message.
func (s mailer) compose(m *notification) []byte {
	title := strings.ReplaceAll(m.Title, "=?", "= ?") // a reply must not be decoded as an encoded word
	var b bytes.Buffer
	for _, field := range []string{
		"From: quorumta <" + s.from.String() + ">",
		"To: <" + s.to.String() + ">",
		"Subject: " + strings.ReplaceAll(mime.QEncoding.Encode("utf-8", title), "?= =?", "?=\r\n =?"),
		"Date: " + m.Time.Format(time.RFC1123Z),
		"Message-ID: <" + rand.Text() + "@" + m.Host + ">",
		"Auto-Submitted: auto-generated", // RFC 3834, section 5
		"MIME-Version: 1.0",
		"Content-Type: text/plain; charset=utf-8",
		"Content-Transfer-Encoding: quoted-printable",
	} {
		b.WriteString(field + "\r\n")
	}
	b.WriteString("\r\n")
	body := quotedprintable.NewWriter(&b)
	_, _ = body.Write([]byte(m.Text)) // writing to memory cannot fail
	_ = body.Close()
	return b.Bytes()
}

// submit sends m to the configured host.
func (s mailer) submit(ctx context.Context, m *notification) error {
	conn, err := s.env.dial(ctx, "tcp", s.settings.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if address, err := netip.ParseAddrPort(conn.RemoteAddr().String()); err == nil {
		if member, own := s.env.MemberAt(address); own {
			return fmt.Errorf(`this is a listener of %s, so alerts would depend on the queue; remove "host" or name another server`, member)
		}
	}
	client, err := s.newClient(conn)
	if err != nil {
		return err
	}
	if err := client.Hello(m.Host); err != nil {
		return err
	}
	if err := s.logIn(client); err != nil {
		return err
	}
	if err := client.SendMail(s.from.String(), []string{s.to.String()}, bytes.NewReader(s.compose(m))); err != nil {
		return err
	}
	_ = client.Quit() // the message has been accepted
	return nil
}

// newClient starts a session with the configured kind of TLS.
func (s mailer) newClient(conn net.Conn) (*smtp.Client, error) {
	if s.settings.TLS == "off" {
		return smtp.NewClient(conn), nil
	}
	tlsConfig, err := clientTLS(s.settings.CA)
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(s.settings.Host) // already validated
	tlsConfig.ServerName = host
	if s.settings.TLS == "implicit" || (s.settings.TLS == "" && port == "465") {
		return smtp.NewClient(tls.Client(conn, tlsConfig)), nil
	}
	return smtp.NewClientStartTLS(conn, tlsConfig)
}

// logIn authenticates if a user is configured. It removes the credentials from a reply that repeats them.
func (s mailer) logIn(client *smtp.Client) error {
	user := s.settings.User
	if user == "" {
		return nil
	}
	password, err := egress.ReadSecret(s.settings.PasswordFile)
	if err != nil {
		return err
	}
	switch {
	case client.SupportsAuth(sasl.Plain):
		err = client.Auth(sasl.NewPlainClient("", user, password))
	case client.SupportsAuth(sasl.Login):
		err = client.Auth(sasl.NewLoginClient(user, password))
	default:
		return errors.New("the server offers neither AUTH PLAIN nor AUTH LOGIN")
	}
	if err == nil {
		return nil
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	redactor := strings.NewReplacer(encode("\x00"+user+"\x00"+password), "…", encode(password), "…", password, "…")
	return errors.New("the login failed: " + redactor.Replace(err.Error()))
}
