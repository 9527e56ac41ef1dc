package sendapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/internal/goroutine"
	"quorumta/mail"
)

const (
	// maxBatchBytes limits the total size of a batch's messages. maxBatchHeaderBytes limits the part
	// of it that is headers, which cost much more to check and to write.
	maxBatchBytes       = 1 << 30
	maxBatchHeaderBytes = 32 << 20
	// headerOverhead is roughly what an attachment, a header or an address adds to that, in bytes.
	headerOverhead = 200
	// maxBatchParallel and batchMemory limit the number and total bytes of a batch's messages that are
	// submitted concurrently. At least one is always submitted.
	maxBatchParallel = 16
	batchMemory      = 4 << 20
)

// parsedBatch is a batch whose templates have been parsed and whose messages are all valid.
type parsedBatch struct {
	*Batch
	subject, text, html *template
	headers             map[string]*template
	// largestBytes is the approximate size of the largest message, in bytes.
	largestBytes int64
}

// parseBatch checks a batch before anything is sent. Sizes are computed before a template is
// expanded, so the cost of rejecting a batch is proportional to the request. maxSize limits a message.
func parseBatch(q *Batch, hostname string, maxSize int64, now time.Time) (*parsedBatch, error) {
	switch {
	case len(q.Recipients) == 0:
		return nil, invalidArgumentf("recipients: a batch needs 1 to %d recipients", maxObjects)
	case len(q.Key) > maxKeyLen:
		return nil, errKeyTooLong(q.Key)
	case len(q.Headers) > maxHeaders:
		return nil, errTooMany("headers", len(q.Headers), maxHeaders)
	}
	budget := maxPlaceholders
	m := &parsedBatch{
		Batch: q, headers: map[string]*template{},
		subject: parseTemplate("subject", q.Subject, &budget), text: parseTemplate("text", q.Text, &budget), html: parseTemplate("html", q.HTML, &budget),
	}
	for name, text := range q.Headers {
		m.headers[name] = parseTemplate(fmt.Sprintf("headers.%.100s", name), text, &budget)
	}
	if budget < 0 {
		return nil, invalidArgumentf(`the fields "subject", "text", "html" and "headers" contain more than %d placeholders; use fewer`, maxPlaceholders)
	}
	if err := m.checkSizes(maxSize); err != nil {
		return nil, err
	}
	return m, m.checkMessages(hostname, now)
}

// checkSizes checks that no value is missing and that the messages are within the size limits.
func (m *parsedBatch) checkSizes(maxSize int64) error {
	sharedHeader := int64(len(m.From) + headerOverhead*(len(m.ReplyTo)+len(m.Attachments)))
	attached := int64(0)
	for _, address := range m.ReplyTo {
		sharedHeader += int64(len(address))
	}
	for i := range m.Attachments {
		a := &m.Attachments[i]
		sharedHeader = sharedHeader + int64(len(a.Name)+len(a.Type)+len(a.ContentID))
		attached = attached + int64(len(a.Data))
	}
	templates := []*template{m.subject, m.text, m.html}
	for _, name := range slices.Sorted(maps.Keys(m.headers)) {
		sharedHeader = sharedHeader + int64(len(name))
		templates = append(templates, m.headers[name])
	}
	var total, totalHeader int64
	for i := range m.Recipients {
		header := sharedHeader
		body := attached
		for _, t := range templates {
			size, err := t.size(m.Recipients[i].Values)
			if err != nil {
				return invalidArgumentf("recipients[%d].%w", i, err)
			}
			if t == m.text || t == m.html {
				body += size
			} else {
				header += size
			}
		}
		m.largestBytes = max(m.largestBytes, header+body)
		total = total + header + body
		totalHeader += header
		switch {
		case header+body > maxSize:
			return invalidArgumentf("recipients[%d].values: with these values the message exceeds the size limit", i)
		case total > maxBatchBytes:
			return invalidArgumentf("recipients: the first %d messages total more than %d bytes; send smaller batches", i+1, maxBatchBytes)
		case totalHeader > maxBatchHeaderBytes:
			return invalidArgumentf("recipients: the headers of the first %d messages total more than %d bytes; send smaller batches", i+1, maxBatchHeaderBytes)
		}
	}
	return nil
}

// checkMessages validates the message of each recipient, without expanding the bodies.
func (m *parsedBatch) checkMessages(hostname string, now time.Time) error {
	seen := map[mail.Address]bool{}
	for i := range m.Recipients {
		r := &m.Recipients[i]
		mailbox, err := parseMailbox(fmt.Sprintf("recipients[%d].to", i), r.To)
		if err != nil {
			return err
		}
		if seen[mailbox.Address] {
			return invalidArgumentf("recipients[%d].to: an earlier recipient has the same address", i)
		}
		seen[mailbox.Address] = true
		q := m.withoutBodies(r)
		if size, _ := m.text.size(r.Values); size > 0 { // validation asks only whether a body is empty
			q.Text = m.Text
		}
		if size, _ := m.html.size(r.Values); size > 0 {
			q.HTML = m.HTML
		}
		_, _, err = q.prepare(hostname, now)
		if err == nil {
			err = q.setMetadata(&Client{})
		}
		if err != nil {
			return invalidArgumentf("%s (for recipients[%d])", toFailure(err).Message, i)
		}
	}
	return nil
}

// withoutBodies returns a recipient's message without its text, HTML and idempotency key.
func (m *parsedBatch) withoutBodies(r *BatchRecipient) *Send {
	q := &Send{
		From: m.From, To: []string{r.To}, ReplyTo: m.ReplyTo, Attachments: m.Attachments, SendAt: m.SendAt,
		Subject: m.subject.expand(r.Values), Headers: map[string]string{}, Tags: map[string]string{},
	}
	for name, t := range m.headers {
		q.Headers[name] = t.expand(r.Values)
	}
	maps.Copy(q.Tags, m.Tags)
	maps.Copy(q.Tags, r.Tags)
	return q
}

// message returns the message of the i-th recipient.
func (m *parsedBatch) message(i int) *Send {
	r := &m.Recipients[i]
	q := m.withoutBodies(r)
	q.Text = m.text.expand(r.Values)
	q.HTML = m.html.expand(r.Values)
	if m.Key != "" { // derived from the address, so that a retry may reorder the recipients
		mailbox, _ := parseMailbox("", r.To) // checked with the whole batch
		q.Key = fmt.Sprintf("batch %x", sha256.Sum256([]byte(m.Key+"\x00"+mailbox.Address.String())))
	}
	return q
}

// CheckBatch validates a MessageSendBatch request as a server with the given message size limit would. It
// sends nothing.
func CheckBatch(text []byte, hostname string, maxSize int64) error {
	var r request[Batch]
	r.ReadJSON(text)
	if r.err != nil {
		return r.err
	}
	_, err := parseBatch(&r.q, hostname, maxSize, time.Now())
	return err
}

// sendBatch handles MessageSendBatch: it validates the batch and then submits one message per recipient.
func (s *Server) sendBatch(ctx context.Context, q *Batch) (*BatchSent, error) {
	admitter := s.limits.Load().admission
	batch, err := parseBatch(q, s.o.Hostname, admitter.maxRequestBytes, s.now())
	if err != nil {
		return nil, err
	}
	parallel := min(max(batchMemory/batch.largestBytes, 1), maxBatchParallel, int64(len(q.Recipients)))
	if origin := callerOf(ctx); batch.largestBytes > smallRequestBytes { // templates can expand a small request into large messages
		release, err := admitter.reserve(ctx, origin.application, min(parallel*batch.largestBytes, admitter.maxRequestBytes)-origin.reservedBytes)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	sent := &BatchSent{Results: make([]BatchResult, len(q.Recipients))}
	var group errgroup.Group
	group.SetLimit(int(parallel))
	for i := range q.Recipients {
		group.Go(func() error {
			sent.Results[i] = s.sendOne(ctx, batch, i)
			return nil
		})
	}
	_ = group.Wait() // errors are in the results
	for _, r := range sent.Results {
		if r.Error != nil {
			sent.Failed++
		}
	}
	return sent, nil
}

// sendOne submits the message of the i-th recipient, unless the request has been canceled or the API key
// revoked.
func (s *Server) sendOne(ctx context.Context, batch *parsedBatch, i int) BatchResult {
	r := BatchResult{To: batch.Recipients[i].To}
	var sent *Sent
	var err error
	if panicErr := goroutine.CatchPanic(s.o.Log, "a message of a batch", func() {
		err = ctx.Err()
		if err == nil {
			err = callerOf(ctx).checkKey()
		}
		if err != nil {
			return
		}
		q := batch.message(i)
		build := q.buildSubmission
		if batch.largestBytes > smallRequestBytes {
			build = q.buildLazySubmission
		}
		sent, err = s.submit(ctx, q, build)
	}); panicErr != nil {
		err = panicErr
	}
	switch {
	case errors.Is(err, errSuppressed):
		r.Suppressed = true
	case err != nil:
		r.Error = toFailure(err)
		r.RetryAfter = retryAfter(toAPIError(err))
	default:
		r.ID = sent.ID
		r.Repeated = sent.Repeated
	}
	return r
}

// toFailure converts an error to the code and message that applications receive.
func toFailure(err error) *Failure {
	e := toAPIError(err)
	return &Failure{Code: e.Code().String(), Message: e.Message()}
}
