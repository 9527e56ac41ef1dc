package parts

import (
	"bytes"
	"slices"

	"quorumta/mail/header"
)

// maxPiece is the size at which an incomplete line is processed. Boundary lines are shorter.
const maxPiece = 4 << 10

// message is a streaming MIME parser that processes its input line by line.
type message struct {
	summary *Summary
	// depth is the nesting depth at which this message starts.
	depth int
	// rest buffers an incomplete line. midLine is set if part of the line has been processed, and length is the
	// size of that part.
	rest    []byte
	midLine bool
	length  int
	// open lists the enclosing multiparts and messages, outermost first.
	open []level
	// head is the header that is being read; nil in a body.
	head []byte
	// read is the number of bytes processed, and eolLength the length of the last line ending.
	read      int64
	eolLength int
	// body consumes the current part. It is nil between parts.
	body *body
}

// level is an open multipart or embedded message.
type level struct {
	// boundaries lists the readings of a multipart's boundary, and is empty for a message. used is the reading
	// that has appeared in the body, if any.
	boundaries []string
	used       string
	// closed is set after the closing boundary. Only a level with several readings stays in the list then, so
	// that the other readings are still detected.
	closed bool
	// digest is set if parts without a type are messages (RFC 2046, section 5.1.5).
	digest bool
	// part is the index in Summary.Parts of a message or an ambiguous multipart, and start is the offset of a
	// message's header.
	part  int
	start int64
}

// newMessage returns a parser that adds to s, starting at the given nesting depth.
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
		if len(m.rest) > 0 || !whole && len(piece) < maxPiece {
			m.rest = append(m.rest, piece...)
			piece = m.rest
		}
		if !whole && len(piece) < maxPiece {
			break
		}
		if err := m.processLine(piece, whole); err != nil {
			return 0, err
		}
		m.rest = m.rest[:0]
	}
	return n, nil
}

// Close finishes the message. Missing final boundaries are common and are tolerated.
func (m *message) Close() error {
	if len(m.rest) > 0 {
		if err := m.processLine(m.rest, false); err != nil {
			return err
		}
	}
	m.recordLineLength()
	m.eolLength = 0
	return m.closeLevels(0)
}

// processLine processes a line or, unless whole is set, part of one, and updates the offsets.
func (m *message) processLine(piece []byte, whole bool) error {
	first := !m.midLine
	m.midLine = !whole
	err := m.dispatch(piece, first)
	m.read += int64(len(piece))
	if m.eolLength = 0; whole {
		m.eolLength = 1
		if len(piece) > 1 && piece[len(piece)-2] == '\r' {
			m.eolLength = 2
		}
	}
	if m.length += len(piece) - m.eolLength; whole {
		m.recordLineLength()
	}
	return err
}

// recordLineLength updates the longest line, unless the message is transfer-encoded, and resets the length.
func (m *message) recordLineLength() {
	if m.depth == 0 {
		m.summary.Longest = max(m.summary.Longest, m.length)
	}
	m.length = 0
}

// dispatch handles a piece as a boundary, body content or header text. first is set at the start of a line.
func (m *message) dispatch(piece []byte, first bool) error {
	if first && len(piece) > 2 && piece[0] == '-' && piece[1] == '-' {
		at, last, err := m.matchBoundary(piece)
		if err != nil {
			return err
		}
		if at >= 0 {
			return m.handleBoundary(at, last)
		}
	}
	if m.head == nil {
		if m.body != nil {
			return m.body.write(piece)
		}
		return nil // preamble or epilogue
	}
	if first && (string(piece) == "\r\n" || string(piece) == "\n") {
		return m.endHeader(int64(len(piece)))
	}
	if m.head = append(m.head, piece...); len(m.head) > maxHeader {
		return header.ErrTooLong
	}
	return nil
}

// matchBoundary returns the level whose boundary is on the line, or -1, and whether it is the closing boundary.
// It fails if a multipart section uses two readings of its boundary, because either could hide the parts of the other.
func (m *message) matchBoundary(line []byte) (at int, last bool, err error) {
	line = bytes.TrimRight(line[len("--"):], " \t\r\n")
	for at = len(m.open) - 1; at >= 0; at-- {
		l, matched := &m.open[at], false
		for _, b := range l.boundaries {
			rest, ok := bytes.CutPrefix(line, []byte(b))
			if !ok || len(rest) > 0 && string(rest) != "--" {
				continue
			}
			if l.used != "" && l.used != b {
				return -1, false, malformed("a multipart section uses two different boundaries")
			}
			l.used, matched, last = b, !l.closed, len(rest) > 0
		}
		if matched {
			return at, last, nil
		}
	}
	return -1, false, nil
}

// handleBoundary closes everything inside level at, and then starts the next part or, if last is set, closes
// the level too.
func (m *message) handleBoundary(at int, last bool) error {
	preamble := m.body != nil && len(m.body.info.boundaries) > 0 && at == len(m.open)-1
	if err := m.closeLevels(at + 1); err != nil {
		return err
	}
	l, s := &m.open[at], m.summary
	if preamble && !last && l.part == len(s.Parts)-1 && s.Parts[l.part].Name == "" {
		s.Parts = s.Parts[:l.part] // the ambiguous multipart has parts, and no name or files of its own
	}
	switch {
	case !last:
		m.head = []byte{}
	case len(l.boundaries) > 1:
		l.closed = true
	default:
		m.open = m.open[:at]
	}
	return nil
}

// closeLevels finishes the current part and closes the levels from index to onward.
func (m *message) closeLevels(to int) error {
	if m.head != nil { // a part without a body
		if err := m.endHeader(0); err != nil {
			return err
		}
		m.head = nil
	}
	if m.body != nil {
		if err := m.body.close(m.eolLength); err != nil {
			return err
		}
		m.body = nil
	}
	for _, l := range m.open[to:] {
		if len(l.boundaries) == 0 {
			m.summary.Parts[l.part].Size = max(0, m.read-int64(m.eolLength)-l.start)
		}
	}
	m.open = m.open[:to]
	return nil
}

// endHeader parses the completed header and starts the body that it describes. line is the length of the blank
// line in between.
func (m *message) endHeader(line int64) error {
	text := m.head
	m.head = nil
	h, err := parseHeader(text)
	if err != nil {
		return err
	}
	if len(m.open) == 0 && m.depth == 0 {
		if err := ValidateHeader(h); err != nil {
			return err
		}
		m.summary.Fields = appendFields(m.summary.Fields, h)
	} else if s := m.summary; m.depth == 0 && len(m.open[len(m.open)-1].boundaries) == 0 {
		if s.attachedBytes += len(text); s.attachedBytes <= maxAttached {
			s.attached = appendFields(s.attached, h)
		}
	}
	k := parsePartInfo(h, len(m.open) > 0 && m.open[len(m.open)-1].digest)
	if m.depth+len(m.open) >= maxDepth {
		return malformed("MIME parts are nested more than %d levels deep", maxDepth)
	}
	if slices.ContainsFunc(k.boundaries, func(b string) bool { return len(b) > maxBoundary }) {
		return malformed("a MIME boundary is longer than %d bytes", maxBoundary)
	}
	if len(k.boundaries) > maxReadings {
		return malformed("a multipart section declares more than %d boundaries", maxReadings)
	}
	at := len(m.summary.Parts)
	if len(k.boundaries) > 0 {
		m.open = append(m.open, level{boundaries: k.boundaries, digest: k.media == "multipart/digest", part: at})
		if !k.ambiguous {
			return nil
		}
		// A mail client that finds no boundary offers the multipart as a file, so its preamble is read as one.
	}
	for _, name := range k.names {
		if err := m.summary.add(Part{Name: name, Extension: header.FileExtension(name), Type: k.media}); err != nil {
			return err
		}
	}
	if k.isMessage() && k.encoding == "" {
		m.open = append(m.open, level{part: at, start: m.read + line})
		m.head = []byte{}
		return nil
	}
	m.body = newBody(m, k, at)
	return nil
}

// add appends a part, and fails if there are too many.
func (s *Summary) add(p Part) error {
	if len(s.Parts) >= maxParts {
		return malformed("it has more than %d parts and files", maxParts)
	}
	s.Parts = append(s.Parts, p)
	return nil
}
