package smtp

import (
	"bytes"
	"strings"

	"quorumta/mail/header"
)

const (
	// maxScannedFieldBytes is the number of bytes kept of a field.
	maxScannedFieldBytes = 256
	// maxScannedLineBytes is the number of bytes examined of a line, and kept of a subject, whose encoded words may be
	// four times as long as its text.
	maxScannedLineBytes = 1024
)

// HeaderScanner counts Received fields and keeps the unfolded start of a few others. The zero value is ready to use.
// It scans the header as it streams by, in bounded memory, and is not safe for concurrent use.
type HeaderScanner struct {
	ReceivedCount int
	MessageID     string
	Traceparent   string
	// Done is set once the end of the header has been seen.
	Done bool

	subject     string
	tlsRequired string
	contentType string
	// autoSubmitted is the value of Auto-Submitted. inReply is set by a reference to another message, and
	// responder by a field that only bounces and automatic replies have.
	autoSubmitted      string
	inReply, responder bool
	line               []byte // current line without its terminator, truncated to maxScannedLineBytes
	currentField       *string
}

// Scan scans the next bytes of the content.
func (h *HeaderScanner) Scan(p []byte) {
	for !h.Done && len(p) > 0 {
		i := bytes.IndexByte(p, '\n')
		if i < 0 {
			h.bufferLine(p)
			return
		}
		h.bufferLine(p[:i])
		p = p[i+1:]
		h.scanLine(bytes.TrimSuffix(h.line, []byte("\r")))
		h.line = h.line[:0]
	}
}

// bufferLine appends p to the current line, up to maxScannedLineBytes bytes.
func (h *HeaderScanner) bufferLine(p []byte) {
	h.line = append(h.line, p[:min(len(p), maxScannedLineBytes-len(h.line))]...)
}

// scanLine processes one complete header line.
func (h *HeaderScanner) scanLine(line []byte) {
	switch {
	case len(line) == 0:
		h.Done = true
		h.line = nil
		h.currentField = nil
	case line[0] == ' ' || line[0] == '\t':
		h.appendValue(line)
	default:
		h.beginField(line)
	}
}

// beginField processes the first line of a field. Only the first field of each name is kept.
func (h *HeaderScanner) beginField(line []byte) {
	h.currentField = nil
	name, value, ok := bytes.Cut(line, []byte(":"))
	if !ok {
		return
	}
	switch strings.ToLower(string(bytes.TrimRight(name, " \t"))) {
	case "received":
		h.ReceivedCount++
		return
	case "message-id":
		h.currentField = &h.MessageID
	case "subject":
		h.currentField = &h.subject
	case "traceparent":
		h.currentField = &h.Traceparent
	case "content-type":
		h.currentField = &h.contentType
	case "tls-required":
		h.currentField = &h.tlsRequired
	case "auto-submitted":
		h.currentField = &h.autoSubmitted
	case "in-reply-to", "references":
		h.inReply = true
		return
	case "x-autoreply", "x-autorespond", "x-failed-recipients":
		h.responder = true
		return
	default:
		return
	}
	if *h.currentField != "" {
		h.currentField = nil
		return
	}
	h.appendValue(value)
}

// appendValue appends to the field that is being kept, if any.
func (h *HeaderScanner) appendValue(value []byte) {
	if h.currentField == nil {
		return
	}
	if h.currentField == &h.subject {
		h.subject = strings.TrimLeft(h.subject+string(value), " \t")
		if len(h.subject) > maxScannedLineBytes {
			h.subject = h.subject[:maxScannedLineBytes]
			h.currentField = nil
		}
		return
	}
	text := *h.currentField + strings.ToValidUTF8(string(value), "\uFFFD")
	text = strings.TrimLeft(text, " \t")
	if len(text) > maxScannedFieldBytes {
		text = strings.ToValidUTF8(text[:maxScannedFieldBytes], "")
		*h.currentField = text
		h.currentField = nil
		return
	}
	*h.currentField = text
}

// Subject returns the start of the subject in UTF-8. Encoded words are decoded only if it would otherwise be
// too long.
func (h *HeaderScanner) Subject() string {
	text := header.DecodeUnlabeled(h.subject)
	if len(text) > maxScannedFieldBytes {
		text = header.DecodeWords(text)
	}
	return strings.ToValidUTF8(text[:min(len(text), maxScannedFieldBytes)], "")
}

// TLSOptional reports whether the header has "TLS-Required: No", the only defined value (RFC 8689, section 3).
func (h *HeaderScanner) TLSOptional() bool {
	return strings.EqualFold(strings.TrimSpace(h.tlsRequired), "no")
}

// IsReport reports whether the message is of the type multipart/report (RFC 6522).
func (h *HeaderScanner) IsReport() bool {
	kind, _, _ := strings.Cut(h.contentType, ";")
	return strings.EqualFold(strings.TrimSpace(kind), "multipart/report")
}

// IsAutomaticResponse reports whether the header marks the message as a report or an automatic reply (RFC 3834,
// section 5). Some responders write "auto-generated", which counts if they refer to another message.
func (h *HeaderScanner) IsAutomaticResponse() bool {
	kind := strings.ToLower(h.autoSubmitted)
	return h.IsReport() || h.responder || strings.Contains(kind, "auto-replied") || (h.inReply && strings.Contains(kind, "auto-"))
}
