// Package watch sees the header of a message pass by.
package watch

import (
	"bytes"
	"strings"

	"quorumta/mail/encoded"
)

const (
	// fieldKept is how much of a field is kept.
	fieldKept = 256
	// lineKept is how much of a header line is looked at, and of a subject: its encoded words may be
	// four times as long as its text.
	lineKept = 1024
)

// Header counts Received fields and keeps the beginnings of a few others, as they were
// received, unfolded. The zero value is ready.
type Header struct {
	Received    int
	MessageID   string
	Traceparent string
	// Over: the header is, and all that follows is the body.
	Over bool

	subject     string
	tlsRequired string
	contentType string
	line        []byte // the present line without its end, cut to lineKept
	field       *string
}

// Pass looks at the next octets of the content.
func (h *Header) Pass(p []byte) {
	for !h.Over && len(p) > 0 {
		i := bytes.IndexByte(p, '\n')
		if i < 0 {
			h.keep(p)
			return
		}
		h.keep(p[:i])
		p = p[i+1:]
		h.take(bytes.TrimSuffix(h.line, []byte("\r")))
		h.line = h.line[:0]
	}
}

func (h *Header) keep(p []byte) {
	h.line = append(h.line, p[:min(len(p), lineKept-len(h.line))]...)
}

// take looks at a whole line.
func (h *Header) take(line []byte) {
	switch {
	case len(line) == 0:
		h.Over, h.line, h.field = true, nil, nil
	case line[0] == ' ' || line[0] == '\t':
		h.add(line)
	default:
		h.begin(line)
	}
}

// begin looks at the first line of a field. The first field of a name counts.
func (h *Header) begin(line []byte) {
	h.field = nil
	name, value, ok := bytes.Cut(line, []byte(":"))
	if !ok {
		return
	}
	switch strings.ToLower(string(bytes.TrimRight(name, " \t"))) {
	case "received":
		h.Received++
		return
	case "message-id":
		h.field = &h.MessageID
	case "subject":
		h.field = &h.subject
	case "traceparent":
		h.field = &h.Traceparent
	case "content-type":
		h.field = &h.contentType
	case "tls-required":
		h.field = &h.tlsRequired
	default:
		return
	}
	if *h.field != "" {
		h.field = nil
		return
	}
	h.add(value)
}

// add appends to the field that is being kept.
func (h *Header) add(value []byte) {
	if h.field == nil {
		return
	}
	if h.field == &h.subject {
		h.subject = strings.TrimLeft(h.subject+string(value), " \t")
		if len(h.subject) > lineKept {
			h.subject, h.field = h.subject[:lineKept], nil
		}
		return
	}
	text := *h.field + strings.ToValidUTF8(string(value), "\uFFFD")
	text = strings.TrimLeft(text, " \t")
	if len(text) > fieldKept {
		text = strings.ToValidUTF8(text[:fieldKept], "")
		*h.field, h.field = text, nil
		return
	}
	*h.field = text
}

// Subject is the beginning of the subject, in UTF-8. Encoded words stay as they are, unless it is
// too long with them.
func (h *Header) Subject() string {
	text := encoded.Unlabelled(h.subject)
	if len(text) > fieldKept {
		text = encoded.Words(text)
	}
	return strings.ToValidUTF8(text[:min(len(text), fieldKept)], "")
}

// TLSOptional reports whether the header says TLS-Required: No (RFC 8689,
// section 3), the only value there is.
func (h *Header) TLSOptional() bool {
	return strings.EqualFold(strings.TrimSpace(h.tlsRequired), "no")
}

// Report reports whether the message is of the type multipart/report (RFC 6522).
func (h *Header) Report() bool {
	kind, _, _ := strings.Cut(h.contentType, ";")
	return strings.EqualFold(strings.TrimSpace(kind), "multipart/report")
}
