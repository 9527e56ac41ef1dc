package smtp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	gosmtp "github.com/emersion/go-smtp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"

	"quorumta/mail"
	"quorumta/mail/submission"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// chunkSize is the number of content bytes passed to the queue at a time.
const chunkSize = 32 << 10

// pooledBuffer is a buffer of chunkSize bytes taken from a pool.
type pooledBuffer struct {
	pool  *sync.Pool
	bytes *[]byte
}

// getBuffer takes a buffer from pool, or allocates one.
func getBuffer(pool *sync.Pool) pooledBuffer {
	bytes, _ := pool.Get().(*[]byte)
	if bytes == nil {
		bytes = new(make([]byte, chunkSize))
	}
	return pooledBuffer{pool, bytes}
}

// release returns the buffer to its pool. It is idempotent.
func (b *pooledBuffer) release() {
	if b.bytes != nil {
		b.pool.Put(b.bytes)
		b.bytes = nil
	}
}

// loggedRecipients is the maximum number of recipients listed in a log line.
const loggedRecipients = 20

// Data implements go-smtp's Session. On success it returns a 250 reply with the queue ID as an SMTPError,
// which the interface allows.
func (s *session) Data(r io.Reader) error {
	t := s.tx
	id, err := s.receive(t, r)
	switch {
	case err == errDiscarded:
		return s.acknowledgeDiscarded(t)
	case err != nil:
		return s.rejectMessage(t, err)
	}
	s.recordAccepted(t, id)
	s.reportDiscards(t, t.header.MessageID, id)
	return queuedReply(id)
}

// receive takes a message through every step from its first byte to its commit, and returns its ID. It returns
// errDiscarded if the message is to be acknowledged but not stored.
func (s *session) receive(t *transaction, r io.Reader) (mail.MessageID, error) {
	start := time.Now()
	buf := getBuffer(&s.server.chunkPool)
	defer buf.release()
	if s.submission != nil {
		r = submission.SeparateBody(r)
	}
	r = s.markLongLines(t, r)

	// Read the header. head is the first chunk, and is valid until buf is filled again.
	s.server.throttle(s.conn.Context())
	head, err := t.header.read(r, *buf.bytes)
	s.startTrace(t, traceFields{head, t.header.Traceparent}, start)
	t.captureSubject()
	if err != nil {
		return "", err
	}
	if s.isLooping(t) {
		return "", rejectLoop.reply()
	}
	if len(t.envelope.Recipients) == 0 { // rules discarded every recipient
		return "", s.discardContent(t, r, head, *buf.bytes)
	}
	t.recordAuthor()

	// Complete the header and the envelope, which our Received header and the filters depend on.
	t.applyRedirects()
	if err := s.completeHeaderEarly(t); err != nil {
		return "", err
	}
	if err := s.rewriteSender(rewrite.EnvelopeFrom); err != nil {
		return "", err
	}
	if err := s.prioritizeByHeader(t, head); err != nil {
		return "", err
	}

	// Stream the content to the queue and the filters.
	fingerprint := s.fingerprint(t, t.header.MessageID)
	t.fingerprint = fingerprint
	wait := s.newOutageWait("data")
	defer wait.addSpan(t.trace.ctx)
	defer wait.finish()
	upload, err := s.beginUpload(t, head, fingerprint, wait)
	if err != nil {
		return "", err
	}
	defer upload.stopFilters()
	if err := s.streamContent(t, upload, fingerprint, head, r, *buf.bytes); err != nil {
		upload.Abort()
		return "", err
	}
	t.trace.endReceive()
	buf.release() // filters and the commit may be slow

	// Decide about the whole message.
	if err := s.checkMessage(t, func() error { return s.inspectContent(t, upload) }, upload.Content); err != nil {
		upload.Abort()
		return "", err
	}

	// Commit it.
	if err := recheckCredential(s, "data"); err != nil {
		upload.Abort()
		return "", err
	}
	t.applyQueueFile()
	metadata, err := s.buildSubmission(t, upload)
	if err != nil {
		upload.Abort()
		return "", err
	}
	return upload.Commit(metadata)
}

// isLooping reports whether the header has had too many Received fields so far.
func (s *session) isLooping(t *transaction) bool {
	return t.header.ReceivedCount > s.server.limits.Load().MaxReceivedFields
}

// chunkPause is the wait before each chunk under memory pressure. It limits a session to 128 KiB/s.
const chunkPause = 250 * time.Millisecond

// throttle pauses a session for chunkPause if memory is low.
func (s *Server) throttle(ctx context.Context) {
	if !s.o.MemoryPressure() {
		return
	}
	timer := time.NewTimer(chunkPause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// beginUpload starts the upload of a message and starts the filters whose conditions match.
func (s *session) beginUpload(t *transaction, head []byte, fingerprint *intake.Fingerprint, wait *outageWait) (*inboundStream, error) {
	at := s.server.o.Now()
	a := &inboundStream{Begin: func() (Upload, error) {
		return s.beginStoring(t.trace.ctx, fingerprint, wait, func(id mail.MessageID) []byte {
			return s.hideClient(receivedField(s.server.o.Hostname, s.client, &t.envelope, s.cipher, id, at))
		})
	}}
	chain, err := s.filterChain(t)
	if err == nil && len(chain) > 0 {
		a.Filters, err = chain.Begin(t.trace.receiveContext(), s.filterMail(t), s.policyVariables(mail.Address{}))
		a.FirstChunkForFilters = t.header.applyEdits(head)
		a.DelayFilters = s.submission != nil && !t.header.completed
	}
	if err != nil {
		return nil, s.stageFailure(stageFilters, err)
	}
	a.Upload, err = a.Begin()
	if err != nil {
		a.stopFilters()
	}
	return a, err
}

// streamContent writes head and the rest of r to the upload and the fingerprint. It reads into buf.
func (s *session) streamContent(t *transaction, upload Upload, fingerprint *intake.Fingerprint, head []byte, r io.Reader, buf []byte) error {
	for p, last := head, false; ; {
		t.size += int64(len(p))
		if err := s.checkEntrySize(t); err != nil {
			return err
		}
		if _, err := upload.Write(p); err != nil {
			return err
		}
		_, _ = fingerprint.Write(p)
		// RFC 6152, section 3: the next hop must be told about 8-bit content, whatever the client declared.
		t.envelope.EightBit = t.envelope.EightBit || hasEightBit(p)
		if last {
			return nil
		}
		s.server.throttle(t.trace.ctx)
		n, err := r.Read(buf)
		last = err == io.EOF // a reader may return the last bytes together with io.EOF
		if last && n == 0 {
			return nil
		}
		if err != nil && !last {
			return wrapReadError(err)
		}
		p = buf[:n]
		t.header.Scan(p)
		if s.isLooping(t) {
			return rejectLoop.reply()
		}
	}
}

// checkMessage applies inspect, the suppression list and the rate limits to a fully received message. It records a bounce or
// complaint in the content even if the message is discarded. content may be nil if the server has no queue.
func (s *session) checkMessage(t *transaction, inspect func() error, content func() (io.Reader, error)) error {
	t.recorded.contentComplete = true
	t.recorded.size = t.size
	// RFC 8689, section 4.1: the TLS-Required header is ignored if REQUIRETLS was given.
	t.envelope.TLSOptional = !t.envelope.RequireTLS && t.header.TLSOptional()
	if err := s.countActualSize(t); err != nil {
		return err
	}
	sender := t.envelope.From
	err := inspect()
	if err == nil {
		err = s.dropSuppressed(t)
	}
	if err == nil {
		err = s.countCompleteMessage(t)
	}
	if err == nil || err == errDiscarded {
		err = cmp.Or(s.recordFeedback(t, content), err)
	}
	if err != nil {
		return err
	}
	return s.repeatRewrites(t, sender)
}

// buildSubmission returns the metadata to store with the content, including any journal report.
func (s *session) buildSubmission(t *transaction, upload *inboundStream) (intake.Submission, error) {
	headerID := cmp.Or(t.header.MessageID, t.header.addedMessageID())
	subject := t.header.Subject()
	withSubject := s.recordsSubject(t)
	if !withSubject {
		subject = ""
		if err := t.embedSubjectChanges(upload); err != nil {
			return intake.Submission{}, s.stageFailure(stageContent, err)
		}
	}
	above, below := t.splitTopEdits(t.header.edits)
	submission := intake.Submission{
		Envelope:            t.envelope,
		Client:              s.client,
		HeaderID:            headerID,
		Subject:             subject,
		Trace:               t.trace.eventTrace(),
		Rules:               append(slices.Clip(t.rules), t.copyRules...),
		ReleaseAt:           t.releaseAt,
		Header:              below,
		FieldsAboveReceived: above,

		PolicyActions: t.actions.List, Application: s.state.app.Event(),
		AssignedApplication: t.assignedApplication(), Inputs: string(s.acceptedInputs(t, withSubject)),
		OwnClient: s.IsOwnClient(),
	}
	if sandbox := s.sandbox(t); sandbox != nil {
		submission.Sandbox = event.Sandbox(*sandbox)
	}
	omitted := t.omittedRecipients()
	submission.Omitted = omitted.listed
	submission.MoreOmitted = omitted.unlistedCount
	journal, err := s.buildJournalReport(t, &submission, upload)
	if err != nil {
		return intake.Submission{}, s.stageFailure(stageJournal, err)
	}
	submission.Journal = journal
	return submission, nil
}

// errIncomplete means that the client disconnected or aborted the message.
var errIncomplete = errors.New("the message was not received completely")

// wrapReadError returns the SMTP reply in an error from the content reader, or wraps the error in errIncomplete if
// it has none.
func wrapReadError(err error) error {
	if reply, ok := errors.AsType[*gosmtp.SMTPError](err); ok {
		return reply
	}
	return fmt.Errorf("%w: %w", errIncomplete, err)
}

// rejectMessage records why a message was not accepted and returns the reply for the client. An error that is
// not an SMTP reply is a queue or connection failure and becomes a 4xx reply.
func (s *session) rejectMessage(t *transaction, err error) error {
	var reply *gosmtp.SMTPError
	reason := "content"
	if rejected, ok := errors.AsType[*rejection](err); ok {
		reason = rejected.reason
	}
	if !errors.As(err, &reply) {
		reply = queueFailureReply(err)
		reason = "unavailable"
		if errors.Is(err, errIncomplete) {
			reason = "cut_off"
		}
		s.server.o.Log.WarnContext(t.trace.ctx, "not accepted", "client", s.client.IP,
			"from", t.envelope.From.String(), "error", err)
		t.trace.span.RecordError(err)
	}
	t.trace.span.SetStatus(codes.Error, s.redactSubject(reply.Message))
	s.server.metrics.countRejection(t.trace.ctx, reason)
	return reply
}

// recordAccepted marks the transaction as accepted, adds the ID to its span and logs it.
func (s *session) recordAccepted(t *transaction, id mail.MessageID) {
	t.accepted = true
	t.trace.setMessageID(id)
	if span := t.trace.span; span.IsRecording() {
		span.SetAttributes(attribute.String("quorumta.application", s.owner(t).String()))
	}
	attrs := append(make([]slog.Attr, 0, 16), // with spare capacity, the list stays on the stack
		slog.String("id", string(id)),
		slog.String("from", t.envelope.From.String()),
		slog.String("to", formatRecipients(t.envelope.Recipients)),
		slog.Int("recipients", len(t.envelope.Recipients)),
		slog.String("client", s.client.IP),
		slog.String("helo", s.client.Helo),
		slog.String("protocol", s.client.Protocol),
		slog.String("tls", s.client.TLS),
		slog.Int64("size", t.size),
		slog.Int("shard", int(id.Shard())),
		slog.String("rule", strings.Join(event.RuleNames(t.rules), ",")),
	)
	if state := s.conn.TLS(); state != nil && state.CurveID != 0 {
		attrs = append(attrs, slog.String("key_exchange", state.CurveID.String()))
	}
	if s.client.Login != "" {
		attrs = append(attrs, slog.String("login", s.client.Login))
	}
	if s.client.Credential != "" {
		attrs = append(attrs, slog.String("credential", s.client.Credential))
	}
	if t.application != "" {
		attrs = append(attrs, slog.String("application", t.application))
	}
	if s.certificate != "" {
		attrs = append(attrs, slog.String("certificate", s.certificate))
	}
	if t.originalSender != t.envelope.From {
		attrs = append(attrs, slog.String("from_given", t.originalSender.String()))
		t.trace.span.SetAttributes(attribute.String("smtp.from.given", t.originalSender.String()))
	}
	if !t.releaseAt.IsZero() {
		attrs = append(attrs, slog.Time("release", t.releaseAt.UTC()))
	}
	if by := t.envelope.DeliverBy; !by.IsZero() {
		attrs = append(attrs, slog.Time("deliver_by", by.At))
	}
	if len(t.found) > 0 {
		attrs = append(attrs, slog.String("found", strings.Join(t.found, ", ")))
	}
	if c := t.trace.span.SpanContext(); c.HasTraceID() {
		attrs = append(attrs, slog.String("trace", c.TraceID().String()))
	}
	s.server.o.Log.LogAttrs(context.WithoutCancel(t.trace.ctx), slog.LevelInfo, "accepted", attrs...)
}

// formatRecipients joins the first loggedRecipients addresses with commas.
func formatRecipients(recipients []mail.Recipient) string {
	var b strings.Builder
	for i, r := range recipients[:min(len(recipients), loggedRecipients)] {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(r.Address.String())
	}
	return b.String()
}
