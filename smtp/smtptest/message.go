package smtptest

import (
	"net"
	"strings"

	"github.com/emersion/go-smtp"
)

// Message is a mail transaction, as far as the server has received it.
type Message struct {
	// Local and Remote are the server's and the client's end of the connection.
	Local, Remote net.Addr
	// TLS reports whether the connection is encrypted.
	TLS bool
	// Login is the authenticated user, or "".
	Login string

	From        string
	MailOptions smtp.MailOptions
	// To lists the accepted recipients, and RcptOptions their parameters in the same order.
	To          []string
	RcptOptions []smtp.RcptOptions
	// Content has its original line endings, and no dot-stuffing.
	Content string
}

// Subject returns the first line of the Subject header without decoding it, or "" if there is none.
func (m Message) Subject() string {
	header, _, _ := strings.Cut(m.Content, "\r\n\r\n")
	for line := range strings.Lines(header) {
		if subject, ok := strings.CutPrefix(line, "Subject:"); ok {
			return strings.TrimSpace(subject)
		}
	}
	return ""
}
