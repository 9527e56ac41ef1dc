package wire

import (
	"fmt"
	"strconv"

	gosmtp "github.com/emersion/go-smtp"
)

// Refusal is a reply that keeps a client from handing in mail.
type Refusal struct {
	// Stage is what was refused: connect, ehlo, auth, mail, rcpt or data.
	Stage string
	// Address is that of a MAIL or RCPT, as the client has written it; "<>" for the null sender.
	Address string
	Reply   string
	// Size is what a MAIL has announced, or the limit that a content has gone beyond; else 0.
	Size int64
}

// stages are the verbs whose refusals count.
var stages = map[string]string{
	"CONNECT": "connect", "EHLO": "ehlo", "HELO": "ehlo", "AUTH": "auth", "MAIL": "mail", "RCPT": "rcpt", "DATA": "data", "BDAT": "data", "DOT": "data",
}

// noteRefusal tells of a reply, if it is a refusal. What only follows from an earlier one is none:
// a client that does not wait for replies sends RCPT and DATA after a MAIL that was refused.
func (c *Conn) noteRefusal(code int, enhanced gosmtp.EnhancedCode, text string) {
	tooMany := c.o.MaxErrors > 0 && c.errors >= c.o.MaxErrors // the command has had its reply
	if code < 400 || code == 503 || tooMany || c.o.Refused == nil {
		return
	}
	r := Refusal{Stage: stages[c.answered.verb], Reply: strconv.Itoa(code) + " " + text}
	if r.Stage == "" || r.Stage == "data" && c.tx.recipients == 0 {
		return
	}
	if enhanced != gosmtp.NoEnhancedCode {
		r.Reply = fmt.Sprintf("%d %d.%d.%d %s", code, enhanced[0], enhanced[1], enhanced[2], text)
	}
	if keyword := map[string]string{"mail": "FROM:", "rcpt": "TO:"}[r.Stage]; keyword != "" {
		switch address, _, ok := cutPath(c.answered.arg, keyword); {
		case !ok:
			r.Address = c.answered.arg
		case address == "":
			r.Address = "<>"
		default:
			r.Address = address
		}
	}
	switch {
	case r.Stage == "mail":
		r.Size = c.tx.announced
	case r.Stage == "data" && text == tooBig.reply().Message:
		r.Size = c.o.MaxMessage
	}
	c.o.Refused(c, r)
}

// Session is the one of the last EHLO; nil before.
func (c *Conn) Session() gosmtp.Session { return c.session }
