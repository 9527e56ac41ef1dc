package dsn

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"slices"
	"time"

	"quorumta/internal/goroutine"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Kind is the type of a DSN.
type Kind uint8

// The kinds of DSN. Each is sent only if the recipient's NOTIFY parameter allows it.
const (
	Failure Kind = 1
	Delay   Kind = 2
	Success Kind = 3
)

// Action is an Action field's value (RFC 3464, section 2.3.3).
type Action string

// The actions.
const (
	Failed    Action = "failed"
	Delayed   Action = "delayed"
	Delivered Action = "delivered"
	Relayed   Action = "relayed"
	Expanded  Action = "expanded"
)

// Status is the delivery result of one recipient.
type Status struct {
	// Recipient is the recipient's index in the message.
	Recipient int
	// Action defaults to the action of the DSN's kind: failed, delayed or relayed.
	Action Action
	// Reply is the last reply. Its Code is 0 if no server replied.
	Reply mail.Reply
	// Host is the server that replied or was tried, or "" for a local result.
	Host string
	// Error classifies the failure.
	Error event.ErrorKind
	// Expired is set if the retry period has ended.
	Expired bool
	// Overdue is set if the sender's DELIVERBY deadline has passed (RFC 2852).
	Overdue bool
	// Traced makes the sender get this DSN regardless of NOTIFY.
	Traced bool
	// LastAttempt is zero if there was none.
	LastAttempt time.Time
	// RetryUntil is when a delayed recipient will fail; zero if unknown.
	RetryUntil time.Time
	// Code is the RFC 3463 status code taken from an earlier DSN. If empty, it is derived from the other
	// fields.
	Code string
}

// String returns the kind's name as used in policy conditions.
func (k Kind) String() string {
	return map[Kind]string{Failure: "failure", Delay: "delay", Success: "success"}[k]
}

// Builder builds the DSNs of one node. It is safe for concurrent use.
type Builder struct {
	// Hostname appears in Reporting-MTA.
	Hostname string
	// IsSigned, unless nil, reports whether a DSN with the given From address gets a DKIM signature that is aligned
	// with it.
	IsSigned func(author mail.Address) bool
	// Postmaster is the contact address in the text (default postmaster@hostname) and the recipient of double
	// bounces.
	Postmaster mail.Address
	// MaxBodyBytes is the size of the largest message that is returned in full, capped at half of event.MaxPartBytes. 0
	// means 50 KB.
	MaxBodyBytes int64
	// Return applies if the sender gave no RET parameter. The default is headers only.
	Return mail.Return
	// Editor, unless nil, changes the header of the returned message.
	Editor *Editor
	// Rules decide which DSNs are sent. Templates supply the text; nil means the built-in templates.
	Rules     Rules
	Templates *Templates
	// BounceCopyTo, unless it is null, receives a copy of every bounce except double bounces.
	BounceCopyTo mail.Address
	// DoubleBounces notifies the postmaster when a message with a null sender fails.
	DoubleBounces bool
	// OmitOwnDoubleBounces exempts the relay's own DSNs from DoubleBounces, because alerts report dead letters.
	OmitOwnDoubleBounces bool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Log receives failures of rules and templates; nil means slog.Default.
	Log *slog.Logger
}

func (b *Builder) log() *slog.Logger {
	if b.Log == nil {
		return slog.Default()
	}
	return b.Log
}

// report is a DSN under construction.
type report struct {
	*Builder
	kind  Kind
	m     *state.Message
	to    mail.Address
	rcpts []Status
	now   time.Time
	// header holds the header fields of the original message.
	header   map[string]string
	returned returnedContent
	// utf8 is set if the DSN is an SMTPUTF8 message (RFC 6533).
	utf8 bool
	// templates are the templates in use, lang selects a language among them, and subject is the rendered
	// subject.
	templates     *Templates
	lang, subject string
	messageID     string
}

// isDoubleBounce reports whether the original message has a null sender, so that the DSN goes to the
// postmaster.
func (r *report) isDoubleBounce() bool { return r.m.Accepted.Envelope.From.IsNull() }

// detailLevel is a level of detail for the per-recipient information.
type detailLevel struct {
	// maxDiagnosticBytes is the maximum length of a remote server's text, in bytes.
	maxDiagnosticBytes int
	// maxListedRecipients is how many recipients the human-readable part lists.
	maxListedRecipients int
	// optionalFields enables the optional status fields.
	optionalFields bool
}

// detailLevels lists the levels from the most informative to one that fits thousands of recipients.
var detailLevels = []detailLevel{{800, 100, true}, {160, 30, true}, {0, 10, false}}

// errTooLarge means that the DSN does not fit into one event even at the lowest level of detail.
var errTooLarge = errors.New("the delivery status notification is too large because it lists too many recipients")

// Build returns a DSN about rcpts, for use in queue.Outcome.Report. to is the Addressee that the recipients
// share. content is the original message; it is read only as far as it is returned, and may be empty.
//
// Build returns nil and no error if no DSN is due: to is null, NOTIFY or a rule excludes every recipient, or
// the message is itself a double bounce.
func (b *Builder) Build(kind Kind, to mail.Address, m *state.Message, rcpts []Status, content io.Reader) (written *event.Accepted, err error) {
	defer func() {
		if panicErr := goroutine.ReportPanic(b.log(), "building a DSN for "+string(m.Accepted.ID), recover()); panicErr != nil {
			written = nil
			err = panicErr
		}
	}()
	if to.IsNull() {
		if kind == Failure && m.Accepted.Envelope.From.IsNull() && len(rcpts) > 0 {
			b.warnUnreported(m, rcpts[0].Recipient)
		}
		return nil, nil
	}
	r := report{Builder: b, kind: kind, m: m, to: to, now: time.Now(), templates: b.Templates}
	if b.Now != nil {
		r.now = b.Now()
	}
	if !slices.ContainsFunc(rcpts, r.notifyRequested) {
		return nil, nil // the common case; avoid reading the content
	}
	content, err = r.editedContent(content, rcpts[0].Recipient)
	if err == nil {
		r.returned, err = r.readReturned(content)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot build the DSN for message %s: %w", m.Accepted.ID, err)
	}
	r.returned.text = withoutBlindCopies(r.returned.text)
	r.header = header.ValuesByName(r.returned.text)
	for _, status := range rcpts {
		if r.shouldReport(status) {
			r.rcpts = append(r.rcpts, r.withDefaultAction(status))
		}
	}
	if len(r.rcpts) == 0 {
		return nil, nil
	}
	return r.compose()
}

// warnUnreported logs that recipient n of a message with the null sender has failed, and that no DSN reports it.
func (b *Builder) warnUnreported(m *state.Message, n int) {
	log := b.log().With("id", m.Accepted.ID, "to", m.Recipients[n].Address.String())
	if m.Accepted.IsDoubleBounce() {
		log.Warn("double bounce is undeliverable and was discarded; check the postmaster address and its aliases")
		return
	}
	log.Warn("a bounce or other message with the null sender is undeliverable, and nobody was notified")
}

// compose builds the DSN message for r.rcpts. It returns nil if the original message is a double bounce.
func (r *report) compose() (*event.Accepted, error) {
	if r.templates == nil {
		var err error
		r.templates, err = NewTemplates(nil)
		if err != nil {
			return nil, err
		}
	}
	derived := r.m.Accepted.Derive(event.AsDSN, event.Accepted{
		Envelope: mail.Envelope{Recipients: r.recipients()}, HeaderID: r.newMessageID(),
	})
	if derived == nil {
		r.warnUnreported(r.m, r.rcpts[0].Recipient)
		return nil, nil
	}
	r.lang = r.language()
	r.utf8 = r.needsUTF8()
	r.messageID = derived.HeaderID
	text, err := r.renderToFit()
	if err != nil {
		return nil, err
	}
	derived.Envelope.EightBit = !textutil.IsASCII(text)
	derived.Envelope.UTF8 = r.utf8
	if r.m.Accepted.Subject == "" && r.header["subject"] != "" {
		r.subject = "" // the original's subject is not recorded, and a template may have quoted it
	}
	derived.Subject = r.subject
	derived.Size = int64(len(text))
	derived.Content = text
	return derived, nil
}

// recipients returns the envelope recipients of the DSN: the addressee and, for a bounce, the BounceCopyTo address.
func (r *report) recipients() []mail.Recipient {
	// A report on nothing but blind copies would reveal them, and is hidden like them.
	aboutCopies := !slices.ContainsFunc(r.rcpts, func(s Status) bool { return !r.m.Recipients[s.Recipient].Copy })
	list := []mail.Recipient{{Address: r.to, Notify: mail.NotifyNever, Copy: aboutCopies}}
	if r.kind == Failure && !r.isDoubleBounce() && !r.BounceCopyTo.IsNull() && r.BounceCopyTo != r.to {
		list = append(list, mail.Recipient{Address: r.BounceCopyTo, Notify: mail.NotifyNever, Copy: true})
	}
	return list
}

// notify returns the NOTIFY flag that requests this kind of DSN.
func (k Kind) notify() mail.Notify {
	switch k {
	case Delay:
		return mail.NotifyDelay
	case Success:
		return mail.NotifySuccess
	}
	return mail.NotifyFailure
}

// withDefaultAction returns s with an empty Action replaced by that of the DSN's kind.
func (r *report) withDefaultAction(s Status) Status {
	if s.Action == "" {
		s.Action = map[Kind]Action{Failure: Failed, Delay: Delayed, Success: Relayed}[r.kind]
	}
	return s
}

// needsUTF8 reports whether an address in the DSN, or the returned content, requires SMTPUTF8. Otherwise the
// DSN avoids it, because the sender's server may not support it.
func (r *report) needsUTF8() bool {
	if (r.m.Accepted.Envelope.UTF8 && !textutil.IsASCII(r.returned.text)) || !r.to.ToASCII().IsASCII() {
		return true
	}
	for _, s := range r.rcpts {
		if !r.m.Recipients[s.Recipient].Address.ToASCII().IsASCII() {
			return true
		}
	}
	return false
}

// encodeAddress returns a as it appears in the DSN's fields: converted to ASCII unless the DSN uses SMTPUTF8.
func (r *report) encodeAddress(a mail.Address) mail.Address {
	if r.utf8 {
		return a
	}
	return a.ToASCII()
}

// renderToFit renders the DSN at the highest level of detail that fits into one event. As a last resort it
// omits the returned content.
func (r *report) renderToFit() ([]byte, error) {
	for _, d := range detailLevels {
		if text := r.render(d); len(text) <= event.MaxPartBytes {
			return text, nil
		}
	}
	r.returned = returnedContent{}
	if text := r.render(detailLevels[len(detailLevels)-1]); len(text) <= event.MaxPartBytes {
		return text, nil
	}
	return nil, errTooLarge
}

// render returns the complete DSN message at level of detail d.
func (r *report) render(d detailLevel) []byte {
	w := &writer{ascii: !r.utf8}
	text := r.humanReadablePart(d)
	status := r.statusPart(d)
	parts := mail.MultipartWriter{Out: &w.Buffer, Boundary: r.boundary(text, status)}
	w.writeField("Date", r.now.UTC().Format(dateFormat))
	w.writeField("From", "Mail Delivery System <"+r.Author().String()+">")
	w.writeField("To", "<"+r.encodeAddress(r.to).String()+">")
	w.writeField("Subject", r.subjectField())
	w.writeField("Message-ID", r.messageID)
	if original := sanitize(r.m.Accepted.HeaderID, true, 250); validMessageID(original) {
		w.writeField("In-Reply-To", original)
		w.writeField("References", original)
	}
	w.writeField("Auto-Submitted", "auto-replied")
	w.writeField("MIME-Version", "1.0")
	w.writeLine(`Content-Type: multipart/report; report-type=delivery-status;`)
	w.writeLine("\t" + `boundary="` + parts.Boundary + `"`)
	if !textutil.IsASCII(status) || !textutil.IsASCII(r.returned.text) {
		w.writeLine("Content-Transfer-Encoding: 8bit") // a part is 8-bit (RFC 2045, section 6.4)
	}
	w.writeLine("")
	w.writeLine("This is a delivery status notification in MIME format (RFC 3464).")
	w.writePart(parts, "text/plain; charset=utf-8", "Notification", text)
	statusType := "message/delivery-status"
	if r.utf8 {
		statusType = "message/global-delivery-status"
	}
	w.writePart(parts, statusType, "Delivery report", status)
	if len(r.returned.text) > 0 {
		w.writePart(parts, r.returned.contentType(r.utf8), r.returned.description(), r.returned.text)
	}
	w.Write(parts.ClosingDelimiter())
	return w.Bytes()
}

// humanReadablePart renders the text part of the DSN and sets r.subject.
func (r *report) humanReadablePart(d detailLevel) []byte {
	kind := r.kind.String()
	if r.isDoubleBounce() {
		kind = "double"
	}
	subject, text, err := r.templates.render(r.lang, kind, r.templateData(d))
	if err != nil {
		r.log().Warn("DSN template failed; using the built-in English text", "id", r.m.Accepted.ID, "error", err)
	}
	r.subject = subject
	return text
}

// subjectField returns the value of the Subject field, encoded as in RFC 2047 unless the DSN uses SMTPUTF8.
func (r *report) subjectField() string {
	if r.utf8 {
		return r.subject
	}
	return mime.QEncoding.Encode("utf-8", r.subject)
}

// newMessageID returns a Message-ID for the DSN. It is unique because a message gets at most one DSN of each
// kind at a time.
// Accepted.Derive recognizes this format.
func (r *report) newMessageID() string {
	return fmt.Sprintf("<%s.%d.%d@%s>", r.m.Accepted.ID, r.kind, r.now.UnixMicro(), sanitize(r.Hostname, true, 255))
}

// boundary returns a MIME boundary that occurs in none of the parts.
func (r *report) boundary(text, status []byte) string {
	for n := 0; ; n++ {
		boundary := fmt.Sprintf("=_%s.%d.%d", r.m.Accepted.ID, r.now.Unix(), n)
		inside := false
		for _, part := range [][]byte{text, status, r.returned.text} {
			inside = inside || bytes.Contains(part, []byte(boundary))
		}
		if !inside {
			return boundary
		}
	}
}
