// Package feedback parses incoming bounces and complaints. It understands delivery status notifications (RFC
// 3464, RFC 6533), the plain-text bounces of common servers, and feedback reports (RFC 5965). It is safe for
// concurrent use.
//
// Anyone can forge such a message. The caller decides whether to trust it.
package feedback

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/emersion/go-message"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

const (
	// MaxParsedBytes is the number of bytes of a message that are parsed. The important parts of a report come first,
	// and the returned message last.
	MaxParsedBytes = 512 << 10
	// maxParts and maxDepth limit the MIME parts that are inspected.
	maxParts, maxDepth = 20, 3
	// maxIDs limits the IDs taken from a report, and therefore a forger's guesses per message.
	maxIDs = 4
	// maxRecipients limits the recipients taken from a report.
	maxRecipients = 1000
	// The maximum lengths of the strings in a Report, in bytes.
	maxReason, maxReporter, maxAddress = 400, 128, 320
)

// Report is a bounce or a complaint.
type Report struct {
	// Complaint is the Feedback-Type of a complaint, as "abuse"; "" for a bounce.
	Complaint string
	// Reporter is the name that the reporting system gives for itself, if any.
	Reporter string
	// Recipients lists the recipients that failed or complained. It may be empty for a complaint.
	Recipients []Recipient
	// IDs are the queue IDs in the Received fields of the returned message, newest first.
	IDs []mail.MessageID
}

// Recipient is a recipient named in a report.
type Recipient struct {
	Address mail.Address
	// Original is the address that the message was first sent to; null if the report has none.
	Original mail.Address
	// Reply is the failure reason in a bounce. Its Code is 0 if no server reply is quoted.
	Reply mail.Reply
}

// digestPattern matches a local-part that looks like a hash in hexadecimal or base64, and mask one that is blanked out.
var (
	digestPattern    = lazyregexp.New(`^[0-9A-Za-z+/_-]{16,}=*$`)
	redactionPattern = lazyregexp.New(`(?i)xxx|\*|\.\.\.|###|hidden|removed|undisclosed|anonymi[sz]ed`)
)

// MayBeRedacted reports whether the address looks like a provider's substitute for the real one (RFC 6590,
// section 3).
func (r Recipient) MayBeRedacted() bool {
	local := r.Address.Local
	return redactionPattern.MatchString(local) || (digestPattern.MatchString(local) && strings.ContainsAny(local, "0123456789="))
}

// IsComplaintSubject reports whether subject marks a complaint that consists only of the attached message, as in
// Microsoft's Junk Mail Reporting Program.
func IsComplaintSubject(subject string) bool {
	const prefix = "complaint about message from "
	return len(subject) > len(prefix) && strings.EqualFold(subject[:len(prefix)], prefix)
}

// Read parses a message as a bounce or complaint. It returns nil for anything else, including delay warnings,
// success notifications and automatic replies. It fails only if r does.
func Read(r io.Reader) (*Report, error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxParsedBytes))
	if err != nil {
		return nil, fmt.Errorf("cannot read a bounce or complaint report: %w", err)
	}
	top, _ := message.Read(bytes.NewReader(text)) // an unknown character set or encoding is read as it is
	if top == nil {
		return nil, nil
	}
	var p reportParts
	p.collect(top, 0)
	var report *Report
	switch {
	case p.feedback != "":
		report = parseComplaint(p.feedback, p.returnedHeader())
	case p.returned != "" && IsComplaintSubject(top.Header.Get("Subject")):
		report = parseComplaint("Feedback-Type: abuse\n", p.returnedHeader())
	case p.status != "":
		report = parseDSN(p.status, p.text)
	default:
		report = parsePlainBounce(top.Header, p.text)
	}
	if report != nil {
		report.Reporter = sanitize(report.Reporter, maxReporter)
		report.IDs = queueIDs(p.returnedHeader())
	}
	return report, nil
}

// reportParts holds the first decoded MIME part of each relevant type.
type reportParts struct {
	text, status, feedback, returned string
	partCount                        int
}

// collect walks e and its subparts and stores the relevant ones. It does not descend into attached messages,
// because a forwarded report is not a report.
func (p *reportParts) collect(e *message.Entity, depth int) {
	if inner := e.MultipartReader(); inner != nil {
		for depth < maxDepth && p.partCount < maxParts {
			p.partCount++
			next, _ := inner.NextPart()
			if next == nil {
				return
			}
			p.collect(next, depth+1)
		}
		return
	}
	kind, _, _ := strings.Cut(e.Header.Get("Content-Type"), ";")
	var target *string
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "", "text/plain":
		target = &p.text
	case "message/delivery-status", "message/global-delivery-status":
		target = &p.status
	case "message/feedback-report":
		target = &p.feedback
	case "message/rfc822", "message/global", "text/rfc822-headers", "message/global-headers", "message/rfc822-headers":
		target = &p.returned
	default:
		return
	}
	if target == &p.text && p.text != "" {
		target = &p.returned // some servers return the header as a second text part
	}
	if *target == "" {
		body, _ := io.ReadAll(e.Body) // a body truncated by MaxParsedBytes is still used
		*target = strings.ReplaceAll(string(body), "\r\n", "\n")
	}
}

// firstField matches the start of a header quoted in a bounce.
var firstField = lazyregexp.New(`(?im)^(?:Received|Return-Path|DKIM-Signature):`)

// returnedHeader returns the header of the message that the report is about. It omits the body, which may
// quote other messages.
func (p *reportParts) returnedHeader() string {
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

// idClause matches the id clause of a Received field with an ID in our format (RFC 5321, section 4.4).
var idClause = lazyregexp.New(`\sid\s+([0-9a-z]{20})(?:[\s;]|$)`)

// queueIDs returns up to maxIDs distinct queue IDs from the Received fields of a header.
func queueIDs(header string) (list []mail.MessageID) {
	for name, value := range fields(header) {
		if name != "received" {
			continue
		}
		m := idClause.FindStringSubmatch(value)
		if m == nil {
			continue
		}
		if id, err := mail.ParseMessageID(m[1]); err == nil && !slices.Contains(list, id) {
			list = append(list, id)
			if len(list) == maxIDs {
				break
			}
		}
	}
	return list
}

// sanitize turns untrusted text into a single printable line of at most limit bytes.
func sanitize(text string, limit int) string {
	text = mail.Printable(strings.Join(strings.Fields(text[:min(len(text), 4*limit)]), " "))
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// parseAddress parses an address such as "rfc822; <ann@corp.example>", where the type and brackets are
// optional. It returns the null address on failure.
func parseAddress(text string) mail.Address {
	if kind, rest, ok := strings.Cut(text, ";"); ok && !strings.Contains(kind, "@") {
		text = rest
	}
	a, err := mail.ParseAddress(strings.Trim(text, " \t<>"))
	if err != nil || a.Domain == "" || len(a.String()) > maxAddress {
		return mail.Address{}
	}
	return a
}
