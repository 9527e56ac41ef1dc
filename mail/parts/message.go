package parts

import (
	"bytes"
	"strings"

	"quorumta/mail/header"
)

// mostPiece is how much of a line is looked at together; one with a boundary is shorter.
const mostPiece = 4 << 10

// message tells a message apart, line by line, as it is written.
type message struct {
	summary *Summary
	// depth is how many messages this one is in.
	depth int
	// rest is the beginning of a line whose end is still to come, begun says that some
	// of the line was looked at already, and length how much.
	rest   []byte
	begun  bool
	length int
	// open are the multiparts and messages that the line is in, outer ones first.
	open []level
	// head is the header that is being read; nil in a body.
	head []byte
	// read is how many octets were read, and ended how many of these end the last line.
	read  int64
	ended int
	// body takes the part that is being read; nil between parts.
	body *body
}

// level is a multipart, or a message in a part.
type level struct {
	// boundary is "--" and what stands between parts; "" for a message.
	boundary string
	// digest: parts without a type are messages (RFC 2046, section 5.1.5).
	digest bool
	// part is a message's place among the parts, and began where its header did.
	part  int
	began int64
}

func newMessage(s *Summary, depth int) *message {
	return &message{summary: s, depth: depth, head: []byte{}}
}

// Write implements io.Writer.
func (m *message) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		end := bytes.IndexByte(b, '\n') + 1
		piece, whole := b[:end], end > 0
		if !whole {
			piece = b
		}
		b = b[len(piece):]
		if len(m.rest) > 0 || !whole && len(piece) < mostPiece {
			m.rest = append(m.rest, piece...)
			piece = m.rest
		}
		if !whole && len(piece) < mostPiece {
			break
		}
		if err := m.line(piece, whole); err != nil {
			return 0, err
		}
		m.rest = m.rest[:0]
	}
	return n, nil
}

// Close ends the message. Boundaries that are missing at its end are common, and do no harm.
func (m *message) Close() error {
	if len(m.rest) > 0 {
		if err := m.line(m.rest, false); err != nil {
			return err
		}
	}
	m.measure()
	m.ended = 0
	return m.leave(0)
}

// line looks at a line, or a piece of one.
func (m *message) line(piece []byte, whole bool) error {
	first := !m.begun
	m.begun = !whole
	err := m.take(piece, first)
	m.read += int64(len(piece))
	if m.ended = 0; whole {
		m.ended = 1
		if len(piece) > 1 && piece[len(piece)-2] == '\r' {
			m.ended = 2
		}
	}
	if m.length += len(piece) - m.ended; whole {
		m.measure()
	}
	return err
}

// measure ends a line, which counts unless it was encoded.
func (m *message) measure() {
	if m.depth == 0 {
		m.summary.Longest = max(m.summary.Longest, m.length)
	}
	m.length = 0
}

// take has what a line belongs to look at it.
func (m *message) take(piece []byte, first bool) error {
	if first && len(piece) > 2 && piece[0] == '-' && piece[1] == '-' {
		if at, last := m.boundary(piece); at >= 0 {
			return m.next(at, last)
		}
	}
	if m.head == nil {
		if m.body != nil {
			return m.body.write(piece)
		}
		return nil // before the first part, or behind the last
	}
	if first && (string(piece) == "\r\n" || string(piece) == "\n") {
		return m.enter(int64(len(piece)))
	}
	if m.head = append(m.head, piece...); len(m.head) > mostHeader {
		return header.ErrTooLong
	}
	return nil
}

// boundary is the level that a line is a boundary of, -1 for none, and whether it is the last.
func (m *message) boundary(line []byte) (at int, last bool) {
	line = bytes.TrimRight(line, " \t\r\n")
	for at = len(m.open) - 1; at >= 0; at-- {
		b := m.open[at].boundary
		if b == "" || !bytes.HasPrefix(line, []byte(b)) {
			continue
		}
		switch string(line[len(b):]) {
		case "":
			return at, false
		case "--":
			return at, true
		}
	}
	return -1, false
}

// next ends what is within a level, and the level itself behind its last part.
func (m *message) next(at int, last bool) error {
	if !last {
		at++
	}
	if err := m.leave(at); err != nil {
		return err
	}
	if !last {
		m.head = []byte{}
	}
	return nil
}

// leave ends the part that is being read, and levels down to one.
func (m *message) leave(to int) error {
	if m.head != nil { // a part without a body
		if err := m.enter(0); err != nil {
			return err
		}
		m.head = nil
	}
	if m.body != nil {
		if err := m.body.close(m.ended); err != nil {
			return err
		}
		m.body = nil
	}
	for _, l := range m.open[to:] {
		if l.boundary == "" {
			m.summary.Parts[l.part].Size = max(0, m.read-int64(m.ended)-l.began)
		}
	}
	m.open = m.open[:to]
	return nil
}

// enter reads the header that is whole, and begins the body that it speaks of, behind an
// empty line of some octets.
func (m *message) enter(line int64) error {
	text := m.head
	m.head = nil
	h, err := fieldsOf(text)
	if err != nil {
		return err
	}
	if len(m.open) == 0 && m.depth == 0 {
		if err := Sound(h); err != nil {
			return err
		}
		for _, f := range h {
			if name := f.Name(); name != "" {
				m.summary.Fields = append(m.summary.Fields, strings.ToValidUTF8(name+": "+f.Text(), "?"))
			}
		}
	}
	k := kindOf(h, len(m.open) > 0 && m.open[len(m.open)-1].digest)
	if m.depth+len(m.open) >= mostDepth {
		return malformed("MIME parts are nested more than %d levels deep", mostDepth)
	}
	if len(k.boundary) > mostBoundary {
		return malformed("a MIME boundary is longer than %d bytes", mostBoundary)
	}
	if k.boundary != "" {
		m.open = append(m.open, level{boundary: "--" + k.boundary, digest: k.media == "multipart/digest"})
		return nil
	}
	at := len(m.summary.Parts)
	for _, name := range k.names {
		if err := m.summary.add(Part{Name: name, Extension: extension(name), Type: k.media}); err != nil {
			return err
		}
	}
	if k.message() && k.encoding == "" {
		m.open = append(m.open, level{part: at, began: m.read + line})
		m.head = []byte{}
		return nil
	}
	m.body = newBody(m, k, at)
	return nil
}

// add puts down a part.
func (s *Summary) add(p Part) error {
	if len(s.Parts) >= mostParts {
		return malformed("it has more than %d parts and files", mostParts)
	}
	s.Parts = append(s.Parts, p)
	return nil
}
