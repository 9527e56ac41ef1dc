package sendapi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	netmail "net/mail"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/trace"

	"quorumta/admin"
	"quorumta/mail"
	"quorumta/queue/intake"
)

const (
	maxKeyLen  = 256
	maxTags    = 20
	maxTagLen  = 500
	maxHeaders = 50
	// maxHeaderBytes is the largest header that the relay accepts.
	maxHeaderBytes = 1 << 20
	// maxAddressBytes limits an address together with its display name.
	maxAddressBytes = 4096
)

// MaxSendDelay is how far in the future a message can be scheduled.
const MaxSendDelay = 30 * 24 * time.Hour

// errSuppressed means that a message has no recipients left after suppression.
var errSuppressed = errors.New("all recipients are suppressed")

// sendMessage handles MessageSend. Size limits are checked first, then the idempotency key, and rate limits last, in
// the SMTP session.
func (s *Server) sendMessage(ctx context.Context, q *Send) (*Sent, error) {
	return s.submit(ctx, q, q.buildSubmission)
}

// submit builds q's message with build, checks the idempotency key, removes suppressed recipients and queues
// the message.
func (s *Server) submit(ctx context.Context, q *Send, build func(hostname string, maxSize int64, now time.Time) (*submission, error)) (*Sent, error) {
	client := callerOf(ctx)
	p, err := build(s.o.Hostname, s.limits.Load().admission.maxRequestBytes, s.now())
	if err != nil {
		return nil, err
	}
	c := Client{Addr: client.addr, TLS: client.tls, Name: client.application, Credential: client.credential, KeyRetention: s.o.HistoryRetention()}
	if err := q.setMetadata(&c); err != nil {
		return nil, err
	}
	unlock, err := s.lockKey(ctx, &c)
	if err != nil {
		return nil, err
	}
	defer unlock()
	original, isFinal, err := s.findOriginal(ctx, &c)
	if err != nil {
		return nil, err
	}
	sent := &Sent{Suppressed: []string{}}
	p.to = slices.DeleteFunc(p.to, func(r recipient) bool {
		none := IsSuppressed(s.o.Queue, client.application, r.Address)
		if none {
			sent.Suppressed = append(sent.Suppressed, r.Address.String())
			c.Suppressed = append(c.Suppressed, r.Address)
		}
		return none
	})
	if len(p.to) == 0 && original == nil {
		if s.o.OnSuppressed != nil {
			s.o.OnSuppressed(c, p.from)
		}
		return nil, apiErrorf(connect.CodeFailedPrecondition, "%w: %s", errSuppressed, strings.Join(sent.Suppressed, ", "))
	}
	if len(p.to) == 0 || isFinal {
		sent.ID = original.ID
		sent.markRepeated(original)
		return sent, nil
	}
	// A repeated request still goes through the log. The original may be about to be withdrawn
	// because its client got an error, and only the log can decide between the two (PROTOCOL 36).
	c.Resubmitted = original != nil
	if c.Resubmitted { // the first request has recorded them
		c.Suppressed = nil
	}
	c.Span = trace.SpanContextFromContext(ctx)
	p.checkKey = callerOf(ctx).checkKey
	sent.ID, err = s.submitSMTP(c, p)
	if err != nil || !c.Fingerprint.IsDuplicate() {
		return sent, err
	}
	if original == nil || original.ID != sent.ID { // a concurrent request came first
		original, err = s.checkSameContent(ctx, &c, sent.ID)
	}
	sent.markRepeated(original)
	return sent, err
}

func errKeyTooLong(key string) error {
	return invalidArgumentf("key: too long (%d bytes); the limit is %d", len(key), maxKeyLen)
}

func errTooMany(field string, count, limit int) error {
	return invalidArgumentf("%s: too many entries (%d); the limit is %d", field, count, limit)
}

// setMetadata validates q's tags and idempotency key, and stores the tags, content hash and fingerprint in c.
func (q *Send) setMetadata(c *Client) error {
	if len(q.Key) > maxKeyLen {
		return errKeyTooLong(q.Key)
	}
	if len(q.Tags) > maxTags {
		return errTooMany("tags", len(q.Tags), maxTags)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Tags)) {
		if name == "" || len(name)+len(q.Tags[name]) > maxTagLen {
			return invalidArgumentf("tags: each tag needs a name, and its name and value together must not exceed %d bytes", maxTagLen)
		}
		c.Tags = c.Tags.With(name, q.Tags[name])
	}
	if q.Key == "" {
		return nil
	}
	var err error
	c.RequestHash, err = q.contentHash()
	if err != nil {
		return invalidArgumentf("%v", err)
	}
	c.Fingerprint = intake.IdempotencyKeyFingerprint("application "+c.Name, q.Key)
	return nil
}

// buildSubmission validates and encodes the message. It stops as soon as the content exceeds maxSize bytes.
func (q *Send) buildSubmission(hostname string, maxSize int64, now time.Time) (*submission, error) {
	p, err := q.buildLazySubmission(hostname, maxSize, now)
	if err == nil && p.encode != nil {
		err = p.encode()
		p.encode = nil
		p.minSize = 0
	}
	return p, err
}

// buildLazySubmission is like buildSubmission, but leaves the encoding to the SMTP session. Templates can make
// a message far larger than its request, so that work must wait until rate limits have let it pass.
func (q *Send) buildLazySubmission(hostname string, maxSize int64, now time.Time) (*submission, error) {
	p, l, err := q.prepare(hostname, now)
	if err == nil && len(q.Raw) == 0 {
		p.encode = func() error { return p.encodeMessage(l, maxSize) }
		p.minSize = len(q.Text) + len(q.HTML)
	}
	return p, err
}

// encodeMessage encodes l as the submission's content, and fails if it exceeds maxSize bytes.
func (s *submission) encodeMessage(l *MIMEMessage, maxSize int64) (err error) {
	s.content, err = l.Encode(maxSize)
	if errors.Is(err, ErrTooLarge) {
		return invalidArgumentf("%w; send a smaller message", ErrTooLarge)
	}
	return err
}

// prepare validates q and returns its envelope and the message to encode. Only a raw message has its content
// set.
func (q *Send) prepare(hostname string, now time.Time) (*submission, *MIMEMessage, error) {
	if n := q.headerSize(); n > maxHeaderBytes && len(q.Raw) == 0 {
		return nil, nil, invalidArgumentf("headers: the addresses, subject and headers total %d bytes; the limit is %d", n, maxHeaderBytes)
	}
	from, err := parseMailbox("from", q.From)
	if err != nil {
		return nil, nil, err
	}
	message := &MIMEMessage{
		ID: strings.ToLower(rand.Text()) + "@" + hostname, At: now, From: from.header,
		Subject: q.Subject, Text: q.Text, HTML: q.HTML,
	}
	envelope := &submission{from: from.Address}
	seen := map[mail.Address]bool{}
	if q.SendAt != nil && q.SendAt.After(message.At) {
		if q.SendAt.Sub(message.At) > MaxSendDelay {
			return nil, nil, invalidArgumentf("send_at: must be at most %d days in the future", MaxSendDelay/(24*time.Hour))
		}
		message.At = q.SendAt.Time
		envelope.sendAt = q.SendAt.Time
	}
	for _, list := range []struct {
		name     string
		client   []string
		to       *[]*netmail.Address
		receives bool
	}{{"to", q.To, &message.To, true}, {"cc", q.Cc, &message.Cc, true}, {"bcc", q.Bcc, nil, true}, {"reply_to", q.ReplyTo, &message.ReplyTo, false}} {
		for i, text := range list.client {
			parsed, err := parseMailbox(list.name+"["+strconv.Itoa(i)+"]", text)
			if err != nil {
				return nil, nil, err
			}
			if list.to != nil {
				*list.to = append(*list.to, parsed.header)
			}
			if list.receives && !seen[parsed.Address] {
				envelope.to = append(envelope.to, parsed.recipient)
				seen[parsed.Address] = true
			}
		}
	}
	if len(envelope.to) == 0 {
		return nil, nil, invalidArgumentf("to: at least one recipient is required")
	}
	envelope.utf8 = slices.ContainsFunc(append([]recipient{from.recipient}, envelope.to...), func(r recipient) bool { return !r.IsASCII() }) ||
		!allASCII(message.ReplyTo)
	if len(q.Raw) > 0 {
		envelope.content = Raw(q.Raw)
		return envelope, message, q.checkRawOnly()
	}
	return envelope, message, q.addAttachmentsAndHeaders(message)
}

// allASCII reports whether all addresses are ASCII. Display names are ignored, because they get encoded.
func allASCII(list []*netmail.Address) bool {
	return !slices.ContainsFunc(list, func(a *netmail.Address) bool {
		return strings.ContainsFunc(a.Address, func(r rune) bool { return r >= 0x80 })
	})
}

// headerSize returns the approximate size of the header in bytes. Folding takes time quadratic in this size.
func (q *Send) headerSize() int {
	n := len(q.From) + len(q.Subject)
	for _, text := range slices.Concat(q.To, q.Cc, q.ReplyTo) {
		n += len(text)
	}
	for name, text := range q.Headers {
		n += len(name) + len(text)
	}
	for i := range q.Attachments {
		n += len(q.Attachments[i].Name) + len(q.Attachments[i].Type)
	}
	return n
}

// addAttachmentsAndHeaders validates q's attachments and extra headers and adds them to l. It rejects an empty
// message.
func (q *Send) addAttachmentsAndHeaders(l *MIMEMessage) error {
	if q.Text == "" && q.HTML == "" && len(q.Attachments) == 0 {
		return invalidArgumentf(`text: the message is empty; specify "text", "html", "attachments" or "raw"`)
	}
	ids := map[string]bool{}
	for i := range q.Attachments {
		a := MIMEAttachment(q.Attachments[i])
		err := a.Check()
		switch {
		case a.ContentID != "" && q.HTML == "":
			err = errors.New(`content_id: an inline image requires an HTML body; specify "html" too`)
		case a.ContentID != "" && ids[a.ContentID]:
			err = errors.New("content_id: another attachment has the same ID")
		}
		ids[a.ContentID] = true
		if err != nil {
			return invalidArgumentf("attachments[%d].%w%s", i, err, attachmentSuffix(a.Name))
		}
		l.Attachments = append(l.Attachments, a)
	}
	if len(q.Headers) > maxHeaders {
		return errTooMany("headers", len(q.Headers), maxHeaders)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Headers)) {
		f := HeaderField{Name: name, Value: q.Headers[name]}
		if err := f.Check(); err != nil {
			return invalidArgumentf("headers.%s: %w", mail.Printable(name), err)
		}
		l.Fields = append(l.Fields, f)
	}
	return nil
}

// attachmentSuffix returns the text that names an attachment at the end of an error, or "" if it has no name.
func attachmentSuffix(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" (in %.100q)", name)
}

// checkRawOnly returns an error if q sets a field that cannot be combined with Raw.
func (q *Send) checkRawOnly() error {
	for name, set := range map[string]bool{
		"subject": q.Subject != "", "text": q.Text != "", "html": q.HTML != "", "attachments": len(q.Attachments) > 0,
		"headers": len(q.Headers) > 0, "reply_to": len(q.ReplyTo) > 0,
	} {
		if set {
			return invalidArgumentf("%s: cannot be combined with \"raw\", which holds the complete message; remove %q", name, name)
		}
	}
	return nil
}

// mailbox is an address from a request, in its envelope and header forms.
type mailbox struct {
	recipient
	header *netmail.Address
}

// parseMailbox parses the address in the request field path. It converts the domain to ASCII where possible,
// so that every server accepts it.
func parseMailbox(path, text string) (mailbox, error) {
	if strings.TrimSpace(text) == "" {
		return mailbox{}, invalidArgumentf("%s: the address is missing", path)
	}
	if len(text) > maxAddressBytes {
		return mailbox{}, invalidArgumentf("%s: the address is too long (%d bytes); the limit is %d", path, len(text), maxAddressBytes)
	}
	parsed, err := netmail.ParseAddress(admin.TrimInvisible(text))
	if err != nil {
		if !strings.Contains(text, "@") {
			return mailbox{}, invalidArgumentf("%s: the address has no domain", path)
		}
		return mailbox{}, invalidArgumentf("%s: invalid address; use the form maria@campus.example or Maria <maria@campus.example>", path)
	}
	address, err := mail.ParseAddress(admin.TrimInvisible(parsed.Address))
	if err == nil && address.Domain == "" {
		err = errors.New("the address has no domain")
	}
	if err != nil {
		return mailbox{}, invalidArgumentf("%s: %w", path, err)
	}
	address = address.ToASCII()
	return mailbox{recipient{address, path}, &netmail.Address{Name: parsed.Name, Address: address.String()}}, nil
}
