package submit

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
)

// NewBounce returns a DSN (RFC 3464) with the given ID for the rejected recipients, or nil if m has the null
// sender.
func (m *Message) NewBounce(rejected []RejectedRecipient, id, host string, now time.Time) *Message {
	if m.From == "" {
		return nil
	}
	var b bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\r\n", args...) }
	line("To: <%s>", mail.Printable(m.From))
	line("Subject: Undelivered mail")
	line("Auto-Submitted: auto-replied")
	line("MIME-Version: 1.0")
	line("Content-Type: multipart/report; report-type=delivery-status; boundary=%q", id)
	parts := mail.MultipartWriter{Out: &b, Boundary: id}
	parts.BeginPart("text/plain; charset=utf-8")
	line("Your message could not be delivered to these recipients:\r\n")
	for _, r := range rejected {
		line("  <%s>: %s", mail.Printable(r.To), mail.Printable(r.Reply.String()))
	}
	parts.BeginPart("message/delivery-status")
	line("Reporting-MTA: dns; %s", host)
	line("Arrival-Date: %s", m.At.Format(time.RFC1123Z))
	for _, r := range rejected {
		line("\r\nFinal-Recipient: rfc822; %s", mail.Printable(r.To))
		line("Action: failed")
		line("Status: %s", cmp.Or(r.Reply.Enhanced, "5.0.0"))
		line("Diagnostic-Code: smtp; %s", mail.Printable(r.Reply.String()))
	}
	parts.BeginPart("text/rfc822-headers")
	if h, err := header.Read(bufio.NewReader(io.NewSectionReader(m.Content, 0, m.Content.Size())), MaxHeaderSize); err == nil {
		for _, f := range h {
			if f.Name() != "" && !f.Is("Bcc") && !f.Is("Resent-Bcc") {
				b.WriteString(string(f))
			}
		}
	}
	b.Write(parts.ClosingDelimiter())
	text := bytes.NewReader(b.Bytes())
	return &Message{ID: id, At: now, To: []string{m.From}, Content: io.NewSectionReader(text, 0, text.Size())}
}
