package smtp

import (
	"bytes"
	"io"
	"slices"

	"quorumta/queue/event"
)

// maxSentLine is the maximum length of a line that a server must accept, including CRLF (RFC 5321, section
// 4.5.3.1.6).
const maxSentLine = 1000

// longLineMarker adds event.LongLines to a transaction's rules if the content read through it has a line longer
// than maxSentLine. Delivery then need not scan every message.
type longLineMarker struct {
	src    io.Reader
	t      *transaction
	column int
	found  bool
}

// markLongLines returns the content to read for t. Only mail from tolerated or authenticated clients is marked,
// so that other hosts' mail is relayed unchanged.
func (s *session) markLongLines(t *transaction, content io.Reader) io.Reader {
	if !s.conn.Tolerant() && s.conn.Login() == "" {
		return content
	}
	return &longLineMarker{src: content, t: t}
}

// Read implements io.Reader.
func (m *longLineMarker) Read(p []byte) (int, error) {
	n, err := m.src.Read(p)
	for line := range bytes.Lines(p[:n]) {
		m.column += len(line)
		if m.column > maxSentLine && !m.found {
			m.found = true
			m.t.rules = append(slices.Clip(m.t.rules), event.LongLines)
		}
		if line[len(line)-1] == '\n' {
			m.column = 0
		}
	}
	return n, err
}
