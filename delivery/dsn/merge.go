package dsn

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	netmail "net/mail"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxMergedRecipients limits the recipients of a merged DSN, so that it fits into one event.
const maxMergedRecipients = 1000

// kind returns the kind of DSN that reports this action.
func (a Action) kind() Kind {
	switch a {
	case Failed:
		return Failure
	case Delayed:
		return Delay
	}
	return Success
}

// Merge merges DSNs that this package built about one message, all to the same address, into one. n is the
// number of DSNs merged, counted from the first. Suppression rules are not evaluated again. Merge fails if the
// first DSN cannot be parsed.
func (b *Builder) Merge(original *event.Accepted, at time.Time, to mail.Address, reports [][]byte) (merged *event.Accepted, n int, err error) {
	defer func() {
		if panicErr := goroutine.ReportPanic(b.log(), "merging the DSNs for "+string(original.ID), recover()); panicErr != nil {
			merged = nil
			n = 0
			err = panicErr
		}
	}()
	r := report{Builder: b, m: &state.Message{Accepted: *original, At: at}, to: to, now: time.Now(), templates: b.Templates}
	if b.Now != nil {
		r.now = b.Now()
	}
	if len(reports) == 0 {
		return nil, 0, fmt.Errorf("internal error: there are no DSNs to merge for %s", original.ID)
	}
	for ; n < len(reports); n++ {
		parsed, err := parseDSN(reports[n])
		if n == 0 && err != nil {
			return nil, 0, fmt.Errorf("cannot merge the DSNs for %s: %w", original.ID, err)
		}
		if err != nil || (n > 0 && len(r.rcpts)+len(parsed.rcpts) > maxMergedRecipients) {
			break
		}
		r.merge(parsed)
		r.m.Accepted.Envelope.EnvID = parsed.envID // a DSN to a list owner must not gain the sender's ENVID
	}
	slices.SortStableFunc(r.rcpts, func(a, b Status) int { return int(a.Action.kind()) - int(b.Action.kind()) })
	r.kind = r.rcpts[0].Action.kind()
	r.header = header.ValuesByName(r.returned.text)
	merged, err = r.compose()
	return merged, n, err
}

// merge adds the recipients of a parsed DSN to r, and adopts its returned content if that is more complete.
func (r *report) merge(t parsedDSN) {
	for i, s := range t.rcpts {
		s.Recipient = len(r.m.Recipients)
		r.m.Recipients = append(r.m.Recipients, state.Recipient{Recipient: t.to[i]})
		r.rcpts = append(r.rcpts, s)
	}
	if len(r.returned.text) == 0 || (t.returned.whole && !r.returned.whole) {
		r.returned = t.returned
	}
}

// parsedDSN is the content of an existing DSN. rcpts[i] is the status of to[i].
type parsedDSN struct {
	envID    string
	to       []mail.Recipient
	rcpts    []Status
	returned returnedContent
}

// errNotDSN is returned for a message that is not a DSN built by this package.
var errNotDSN = errors.New("the message is not a valid delivery status notification")

// parseDSN parses a DSN that Build or Merge produced.
func parseDSN(text []byte) (parsedDSN, error) {
	var t parsedDSN
	m, err := netmail.ReadMessage(bytes.NewReader(text))
	if err != nil {
		return t, fmt.Errorf("the DSN has an invalid header: %w", err)
	}
	_, parameters, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	if err != nil {
		return t, fmt.Errorf("the DSN has an invalid Content-Type: %w", err)
	}
	for parts := multipart.NewReader(m.Body, parameters["boundary"]); ; {
		part, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return t, fmt.Errorf("the DSN has an invalid MIME structure: %w", err)
		}
		body, err := io.ReadAll(part)
		if err != nil {
			return t, fmt.Errorf("cannot read a MIME part of the DSN: %w", err)
		}
		switch kind := part.Header.Get("Content-Type"); kind {
		case "message/delivery-status", "message/global-delivery-status":
			if err := t.parseStatusPart(body); err != nil {
				return t, err
			}
		case "message/rfc822", "message/global", "text/rfc822-headers", "message/global-headers":
			t.returned = returnedContent{text: body, whole: kind == "message/rfc822" || kind == "message/global"}
		}
	}
	if len(t.rcpts) == 0 {
		return t, errNotDSN
	}
	return t, nil
}

// parseStatusPart parses the per-message and per-recipient fields of a delivery-status part into p (RFC 3464,
// section 2.1).
func (p *parsedDSN) parseStatusPart(part []byte) error {
	for i, group := range bytes.Split(part, []byte("\r\n\r\n")) {
		if len(bytes.TrimSpace(group)) == 0 {
			continue
		}
		fields, err := textproto.NewReader(bufio.NewReader(io.MultiReader(
			bytes.NewReader(group), strings.NewReader("\r\n\r\n")))).ReadMIMEHeader()
		if err != nil {
			return fmt.Errorf("the DSN has invalid status fields: %w", err)
		}
		if i == 0 { // per-message fields
			p.envID = fields.Get("Original-Envelope-Id")
			continue
		}
		to, err := mail.ParseAddress(typedValue(fields.Get("Final-Recipient")))
		if err != nil || to.IsNull() {
			return fmt.Errorf("%w: its Final-Recipient field %q contains no valid address", errNotDSN, fields.Get("Final-Recipient"))
		}
		r := mail.Recipient{Address: to}
		if kind, address, ok := strings.Cut(fields.Get("Original-Recipient"), ";"); ok {
			r.Original = kind + ";" + strings.TrimSpace(address)
		}
		p.to = append(p.to, r)
		p.rcpts = append(p.rcpts, parseStatus(fields))
	}
	return nil
}

// typedValue returns the value of a "type; value" field.
func typedValue(field string) string {
	_, value, _ := strings.Cut(field, ";")
	return strings.TrimSpace(value)
}

// parseStatus converts the per-recipient fields of a DSN to a Status.
func parseStatus(fields textproto.MIMEHeader) Status {
	s := Status{Action: Action(fields.Get("Action")), Code: fields.Get("Status")}
	s.Host = strings.Trim(typedValue(fields.Get("Remote-MTA")), "[]")
	s.Reply.Text = typedValue(fields.Get("Diagnostic-Code"))
	if strings.HasPrefix(fields.Get("Diagnostic-Code"), "smtp;") {
		s.Reply = parseReply(s.Reply.Text)
	}
	s.Expired = s.Action == Failed && s.Code == "4.4.7"
	s.Overdue = s.Code == "5.4.7"
	s.LastAttempt, _ = time.Parse(dateFormat, fields.Get("Last-Attempt-Date")) // zero if absent
	s.RetryUntil, _ = time.Parse(dateFormat, fields.Get("Will-Retry-Until"))
	return s
}

// parseReply parses a single-line SMTP reply. Text without a reply code yields Code 0.
func parseReply(text string) mail.Reply {
	first, rest, _ := strings.Cut(text, " ")
	code, err := strconv.Atoi(first)
	if err != nil {
		return mail.Reply{Text: text}
	}
	r := mail.Reply{Code: code, Text: rest}
	if enhanced, rest, _ := strings.Cut(rest, " "); enhancedPattern.MatchString(enhanced) {
		r.Enhanced = enhanced
		r.Text = rest
	}
	return r
}
