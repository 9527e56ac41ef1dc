// Package feedback reads the bounces and complaints that come back about mail, for the sessions
// that receive them and the queue that records them. It knows delivery status notifications
// (RFC 3464, RFC 6533), the bounces in plain text that common servers write, and feedback
// reports (RFC 5965).
//
// Anybody can write such a message. Nothing here decides whether to believe it.
package feedback

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/emersion/go-message"

	"quorumta/mail"
)

const (
	// MaxRead is how many octets of a message are looked at. A report has what matters at its
	// beginning, and the returned message at its end.
	MaxRead = 512 << 10
	// maxParts and maxDepth bound the MIME parts that are looked at.
	maxParts, maxDepth = 20, 3
	// maxIDs bounds the ids of a report, and with that the guesses of a forger in one message.
	maxIDs = 4
	// maxRecipients bounds its recipients.
	maxRecipients = 1000
	// The longest texts of a Report, in bytes.
	maxReason, maxReporter, maxAddress = 400, 128, 320
)

// Report is a bounce or a complaint.
type Report struct {
	// Complaint is the Feedback-Type of a complaint, as "abuse"; "" for a bounce.
	Complaint string
	// Reporter is what its author calls itself; "" if it does not say.
	Reporter string
	// Recipients have failed, or complained. A complaint may name nobody.
	Recipients []Recipient
	// IDs are the queue ids in the Received fields of the returned message, the newest first.
	IDs []mail.MessageID
}

// Recipient is somebody whom a report names.
type Recipient struct {
	Address mail.Address
	// Original is the address that the message was first sent to; null if the report has none.
	Original mail.Address
	// Reply is why a bounce says that it failed. Its Code is 0 where no server is quoted.
	Reply mail.Reply
}

// Read reads a message. The report is nil if that is neither a bounce nor a complaint: warnings
// of a delay, notices of success and automatic replies are none. The error is the reader's.
func Read(r io.Reader) (*Report, error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxRead))
	if err != nil {
		return nil, fmt.Errorf("cannot read a bounce or complaint report: %w", err)
	}
	top, _ := message.Read(bytes.NewReader(text)) // an unknown character set or encoding is read as it is
	if top == nil {
		return nil, nil
	}
	var p parts
	p.collect(top, 0)
	var report *Report
	switch {
	case p.feedback != "":
		report = complaint(p.feedback, p.returnedHeader())
	case p.status != "":
		report = notification(p.status, p.text)
	default:
		report = freehand(top.Header, p.text)
	}
	if report != nil {
		report.Reporter, report.IDs = clean(report.Reporter, maxReporter), ids(p.returnedHeader())
	}
	return report, nil
}

// parts are the first part of each sort that a message has, decoded.
type parts struct {
	text, status, feedback, returned string
	seen                             int
}

// collect goes through a part and those in it, but not into an attached message: a report that
// somebody forwards is none.
func (p *parts) collect(e *message.Entity, depth int) {
	if inner := e.MultipartReader(); inner != nil {
		for depth < maxDepth && p.seen < maxParts {
			p.seen++
			next, _ := inner.NextPart()
			if next == nil {
				return
			}
			p.collect(next, depth+1)
		}
		return
	}
	kind, _, _ := strings.Cut(e.Header.Get("Content-Type"), ";")
	var into *string
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "", "text/plain":
		into = &p.text
	case "message/delivery-status", "message/global-delivery-status":
		into = &p.status
	case "message/feedback-report":
		into = &p.feedback
	case "message/rfc822", "message/global", "text/rfc822-headers", "message/global-headers", "message/rfc822-headers":
		into = &p.returned
	default:
		return
	}
	if into == &p.text && p.text != "" {
		into = &p.returned // some servers return the header as a second text
	}
	if *into == "" {
		body, _ := io.ReadAll(e.Body) // what came before the end of MaxRead counts
		*into = strings.ReplaceAll(string(body), "\r\n", "\n")
	}
}

// firstField begins a header that a bounce quotes.
var firstField = regexp.MustCompile(`(?im)^(?:Received|Return-Path|DKIM-Signature):`)

// returnedHeader is the header of the message that the report is about. Its body is left out:
// that may quote other messages.
func (p *parts) returnedHeader() string {
	text := strings.TrimLeft(p.returned, "\n")
	if text == "" {
		at := firstField.FindStringIndex(p.text)
		if at == nil {
			return ""
		}
		text = p.text[at[0]:]
	}
	header, _, _ := strings.Cut(text, "\n\n")
	return header
}

// idClause is that of a Received field with an id of our form (RFC 5321, section 4.4).
var idClause = regexp.MustCompile(`\sid\s+([0-9a-z]{20})(?:[\s;]|$)`)

// ids finds the queue ids in a header.
func ids(header string) (list []mail.MessageID) {
	for name, value := range fields(header) {
		if name != "received" {
			continue
		}
		m := idClause.FindStringSubmatch(value)
		if m == nil {
			continue
		}
		if id, err := mail.ParseMessageID(m[1]); err == nil && !slices.Contains(list, id) {
			if list = append(list, id); len(list) == maxIDs {
				break
			}
		}
	}
	return list
}

// clean is a text of strangers as it is kept: printable, in one line, of at most so many bytes.
func clean(text string, most int) string {
	text = mail.Printable(strings.Join(strings.Fields(text[:min(len(text), 4*most)]), " "))
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

// address reads one as reports write it: "rfc822; <ann@corp.example>", or less of that. It is
// null if the text is none.
func address(text string) mail.Address {
	if kind, rest, ok := strings.Cut(text, ";"); ok && !strings.Contains(kind, "@") {
		text = rest
	}
	a, err := mail.ParseAddress(strings.Trim(text, " \t<>"))
	if err != nil || a.Domain == "" || len(a.String()) > maxAddress {
		return mail.Address{}
	}
	return a
}
