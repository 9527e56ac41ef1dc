package wire

import (
	"fmt"
	"strconv"

	gosmtp "github.com/emersion/go-smtp"
)

// Rejection describes a reply that rejected or deferred a client's mail.
type Rejection struct {
	// Stage is connect, ehlo, auth, mail, rcpt or data.
	Stage string
	// Address is the path of MAIL or RCPT as the client wrote it, or "<>" for the null sender.
	Address string
	Reply   string
	// User is the unverified user name of a failed login, or "".
	User string
	// Size is the size announced by MAIL, or the limit that the content exceeded, or 0.
	Size int64
}

// stageByVerb maps the verbs whose rejections are reported to their stage.
var stageByVerb = map[string]string{
	"CONNECT": "connect", "EHLO": "ehlo", "HELO": "ehlo", "AUTH": "auth", "MAIL": "mail", "RCPT": "rcpt", "DATA": "data", "BDAT": "data", "DOT": "data",
}

// reportRejection passes a rejection to Options.OnRejected. It ignores follow-up errors, such as those for RCPT and
// DATA pipelined after a rejected MAIL.
func (c *Conn) reportRejection(code int, enhanced gosmtp.EnhancedCode, text string) {
	tooMany := code == 421 && c.hasTooManyErrors() // the command's own reply was already reported
	if code < 400 || code == 503 || tooMany || c.o.OnRejected == nil {
		return
	}
	r := Rejection{Stage: stageByVerb[c.current.verb], Reply: formatReply(code, enhanced, text)}
	if r.Stage == "" || (r.Stage == "data" && c.tx.recipients == 0) {
		return
	}
	if r.Stage == "connect" && c.progress.readError != nil { // a health check that left during the greeting delay
		return
	}
	c.progress.reported = true
	if keyword := map[string]string{"mail": "FROM:", "rcpt": "TO:"}[r.Stage]; keyword != "" {
		switch address, _, ok := c.cutPath(c.current.arg, keyword); {
		case !ok && c.transcript.desynchronized: // probably a line of a message
		case !ok:
			r.Address = c.current.arg
		case address == "":
			r.Address = "<>"
		default:
			r.Address = address
		}
	}
	switch {
	case r.Stage == "auth":
		r.User = c.claimedUser
	case r.Stage == "mail":
		r.Size = c.tx.declaredSize
	case r.Stage == "data" && text == tooBig.reply().Message:
		r.Size = c.o.MaxMessageBytes
	}
	c.o.OnRejected(c, r)
}

// RepeatedError is a result of Session.Rcpt that only repeats the rejection of the whole transaction. For up to
// Options.MaxRecipients recipients, it neither counts toward the error limit nor is passed to Options.OnReply.
type RepeatedError struct{ *gosmtp.SMTPError }

// Unwrap returns the reply.
func (e RepeatedError) Unwrap() error { return e.SMTPError }

// FormatError returns a reply as it appears in Rejection.Reply.
func FormatError(e *gosmtp.SMTPError) string { return formatReply(e.Code, enhancedCode(e), e.Message) }

// formatReply returns a reply as one string.
func formatReply(code int, enhanced gosmtp.EnhancedCode, text string) string {
	if enhanced == gosmtp.NoEnhancedCode {
		return strconv.Itoa(code) + " " + text
	}
	return fmt.Sprintf("%d %d.%d.%d %s", code, enhanced[0], enhanced[1], enhanced[2], text)
}

// Session returns the session of the last EHLO or HELO, or nil.
func (c *Conn) Session() Session { return c.session }
