package smtp

import (
	"bytes"
	"io"
	"slices"

	"quorumta/queue/event"
)

// maxSentLineBytes is the maximum length of a line that a server must accept, including CRLF (RFC 5321, section
// 4.5.3.1.6).
const maxSentLineBytes = 1000

// longLineMarker adds event.LongLinesMarker to a transaction's rules if the content read through it has a line longer
// than maxSentLineBytes. Delivery then need not scan every message.
type longLineMarker struct {
	src    io.Reader
	t      *transaction
	column int
	found  bool
}

// markLongLines returns the content to read for t. Only mail from tolerated or authenticated clients is marked,
// so that other hosts' mail is relayed unchanged.
func (s *session) markLongLines(t *transaction, content io.Reader) io.Reader {
	if !s.conn.IsTolerant() && s.conn.Login() == "" {
		return content
	}
	return &longLineMarker{src: content, t: t}
}

// Read implements io.Reader.
func (m *longLineMarker) Read(p []byte) (int, error) {
	n, err := m.src.Read(p)
	if !m.found && m.scanForLongLine(p[:n]) {
		m.found = true
		m.t.rules = append(slices.Clip(m.t.rules), event.LongLinesMarker)
	}
	return n, err
}

// scanForLongLine advances the column through p, and reports whether a line exceeds maxSentLineBytes. It skips to the last
// line ending within the limit, so that short lines are not examined one by one.
func (m *longLineMarker) scanForLongLine(p []byte) bool {
	for {
		allowed := min(len(p), maxSentLineBytes-m.column)
		end := bytes.LastIndexByte(p[:allowed], '\n')
		if end < 0 {
			m.column += len(p)
			return m.column > maxSentLineBytes
		}
		m.column = 0
		p = p[end+1:]
	}
}
