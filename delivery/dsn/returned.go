package dsn

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
)

const (
	// defaultMaxBody is the default for Builder.MaxBodyBytes.
	defaultMaxBody = 50_000
	// maxHeaderBytes is the maximum number of header bytes returned.
	maxHeaderBytes = 64 << 10
)

// returnedContent is the portion of the original message that a DSN includes.
type returnedContent struct {
	text []byte
	// whole is set if text is the entire message, not only its header.
	whole bool
}

// contentType returns the media type of the returned message or header. utf8 selects the types of RFC 6532 and RFC
// 6533.
func (r returnedContent) contentType(utf8 bool) string {
	switch {
	case r.whole && utf8:
		return "message/global"
	case r.whole:
		return "message/rfc822"
	case utf8:
		return "message/global-headers"
	}
	return "text/rfc822-headers"
}

func (r returnedContent) description() string {
	if r.whole {
		return "Your message"
	}
	return "Headers of your message"
}

// readReturned reads the portion of content that the DSN returns. RET applies only to failures; other DSNs
// return the header (RFC 3461, section 4.3). So do DSNs about REQUIRETLS messages, regardless of RET (RFC
// 8689, section 5).
func (r *report) readReturned(content io.Reader) (returnedContent, error) {
	limit := r.MaxBodyBytes
	if limit <= 0 {
		limit = defaultMaxBody
	}
	limit = min(limit, event.MaxPartBytes/2)
	ret := r.m.Accepted.Envelope.Return
	if ret == mail.ReturnUnset {
		ret = r.Return
	}
	if r.kind == Failure && ret == mail.ReturnFull && !r.m.Accepted.Envelope.RequireTLS && r.m.Accepted.Size <= limit {
		text, err := io.ReadAll(io.LimitReader(content, limit+1))
		if err != nil {
			return returnedContent{}, fmt.Errorf("cannot read the message: %w", err)
		}
		if int64(len(text)) <= limit && !hasLongLine(text) {
			return returnedContent{text: text, whole: true}, nil
		}
		content = bytes.NewReader(text)
	}
	text, err := readHeader(content)
	return returnedContent{text: foldLongLines(text)}, err
}

// withoutBlindCopies returns a message or header without its Bcc and Resent-Bcc fields. The stored message still
// has the fields that delivery removes, and a DSN may go to a list owner or the postmaster instead of the sender.
func withoutBlindCopies(text []byte) []byte {
	out := make([]byte, 0, len(text))
	blind := false
	at := 0
	for line := range bytes.Lines(text) {
		if string(line) == "\r\n" {
			break
		}
		if line[0] != ' ' && line[0] != '\t' {
			f := header.Field(line)
			blind = f.Is("Bcc") || f.Is("Resent-Bcc")
		}
		at += len(line)
		if !blind {
			out = append(out, line...)
		}
	}
	return append(out, text[at:]...)
}

// maxLineBytes is the maximum line length, excluding CRLF (RFC 5322, section 2.1.1).
const maxLineBytes = 998

// hasLongLine reports whether text has a line longer than maxLineBytes.
func hasLongLine(text []byte) bool {
	for line := range bytes.SplitSeq(text, []byte("\r\n")) {
		if len(line) > maxLineBytes {
			return true
		}
	}
	return false
}

// foldLongLines returns header with every line longer than maxLineBytes folded.
func foldLongLines(header []byte) []byte {
	if !hasLongLine(header) {
		return header
	}
	var out []byte
	for line := range bytes.SplitSeq(bytes.TrimSuffix(header, []byte("\r\n")), []byte("\r\n")) {
		for len(line) > maxLineBytes {
			cut := runeStart(string(line), 900)
			out = append(append(out, line[:cut]...), "\r\n "...)
			line = line[cut:]
		}
		out = append(append(out, line...), "\r\n"...)
	}
	return out
}

// readHeader returns the message header up to the empty line, or as many whole lines as fit into maxHeaderBytes.
func readHeader(content io.Reader) ([]byte, error) {
	lines := bufio.NewReader(io.LimitReader(content, maxHeaderBytes))
	var text []byte
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			// A line longer than the buffer is appended in pieces.
		case errors.Is(err, io.EOF):
			return wholeLines(text, line), nil
		case err != nil:
			return nil, fmt.Errorf("cannot read the message's header: %w", err)
		case string(line) == "\r\n" && (len(text) == 0 || text[len(text)-1] == '\n'):
			return text, nil
		}
		text = append(text, line...)
	}
}

// wholeLines appends rest to text and drops a trailing partial line, unless it is the only line.
func wholeLines(text, rest []byte) []byte {
	text = append(text, rest...)
	if end := bytes.LastIndexByte(text, '\n'); end >= 0 {
		return text[:end+1]
	}
	return text
}
