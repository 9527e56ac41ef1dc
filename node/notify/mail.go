package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net/netip"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

// errPartial means that somebody has the notification, so that it is not sent again.
var errPartial = errors.New("only some members of the alias were reached")

// MailSettings are the settings of a mail channel.
type MailSettings struct {
	config.AlertMail
	// password, unless empty, takes the place of PasswordFile.
	password string
}

// mailChannel sends notifications to one recipient.
type mailChannel struct {
	env      Environment
	settings MailSettings
	from, to mail.Address
}

// newMailChannel returns the channel that sends to one recipient with the given settings.
func newMailChannel(f *config.File, env Environment, settings config.AlertMail, to mail.Address) mailChannel {
	from := cmp.Or(mail.Address(settings.From), mail.Address{Local: "quorumta", Domain: f.Hostname})
	return mailChannel{env: env, settings: MailSettings{settings, compile.ReadPassword(f, settings.PasswordFile)}, from: from, to: to}
}

// send delivers m to the configured host, or else as the routers say.
func (s mailChannel) send(ctx context.Context, m *notification) error {
	if s.settings.Host == "" {
		accepted, err := s.env.SendRouted(ctx, s.from, s.to, s.compose(m), m.purpose)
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
func (s mailChannel) compose(m *notification) []byte {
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
func (s mailChannel) submit(ctx context.Context, m *notification) error {
	conn, err := s.env.dial(ctx, "tcp", s.settings.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	if address, err := netip.ParseAddrPort(conn.RemoteAddr().String()); err == nil {
		if member, own := s.env.MemberAt(address); own {
			return fmt.Errorf(`this is a listener of %s, so alerts would depend on the queue; remove "host" or name another server`, member)
		}
	}
	return s.env.Submit(ctx, conn, s.settings, s.from, s.to, s.compose(m), m.purpose)
}
