package parts

import (
	"bytes"
	"slices"

	"quorumta/mail/header"
)

// maxPieceBytes is the size at which an incomplete line is processed. Boundary lines are shorter.
const maxPieceBytes = 4 << 10

// messageParser is a streaming MIME parser that processes its input line by line.
type messageParser struct {
	summary *Summary
	// depth is the nesting depth at which this message starts.
	depth int
	// partialLine buffers an incomplete line. midLine is set if part of the line has been processed, and length is the
	// size of that part.
	partialLine []byte
	midLine     bool
	lineLength  int
	// openLevels lists the enclosing multiparts and messages, outermost first.
	openLevels []nestingLevel
	// headerText is the header that is being read; nil in a body.
	headerText []byte
	// offset is the number of bytes processed, and eolLength the length of the last line ending.
	offset    int64
	eolLength int
	// body consumes the current part. It is nil between parts.
	body *body
}

// nestingLevel is an open multipart or embedded message.
type nestingLevel struct {
	// boundaries lists the readings of a multipart's boundary, and is empty for a message. used is the reading
	// that has appeared in the body, if any.
	boundaries   []string
	usedBoundary string
	// closed is set after the closing boundary. Only a level with several readings stays in the list then, so
	// that the other readings are still detected.
	closed bool
	// isDigest is set if parts without a type are messages (RFC 2046, section 5.1.5).
	isDigest bool
	// partIndex is the index in Summary.Parts of a message or an ambiguous multipart, and start is the offset of a
	// message's header.
	partIndex int
	start     int64
}

// newMessageParser returns a parser that adds to s, starting at the given nesting depth.
func newMessageParser(s *Summary, depth int) *messageParser {
	return &messageParser{summary: s, depth: depth, headerText: []byte{}}
}

// Write implements io.Writer. It passes each line to processLine, and buffers an incomplete one until it ends or reaches
// maxPieceBytes.
func (m *messageParser) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		end := bytes.IndexByte(b, '\n') + 1
		piece := b[:end]
		endsLine := end > 0
		if !endsLine {
			piece = b
		}
		b = b[len(piece):]
		if len(m.partialLine) > 0 || (!endsLine && len(piece) < maxPieceBytes) {
			m.partialLine = append(m.partialLine, piece...)
			piece = m.partialLine
		}
		if !endsLine && len(piece) < maxPieceBytes {
			break
		}
		if err := m.processLine(piece, endsLine); err != nil {
			return 0, err
		}
		m.partialLine = m.partialLine[:0]
	}
	return n, nil
}

// Close finishes the message. Missing final boundaries are common and are tolerated.
func (m *messageParser) Close() error {
	if len(m.partialLine) > 0 {
		if err := m.processLine(m.partialLine, false); err != nil {
			return err
		}
	}
	m.recordLineLength()
	m.eolLength = 0
	return m.closeLevels(0)
}

// processLine processes a line or, unless endsLine is set, part of one, and updates the offsets.
func (m *messageParser) processLine(piece []byte, endsLine bool) error {
	first := !m.midLine
	m.midLine = !endsLine
	err := m.dispatch(piece, first)
	m.offset += int64(len(piece))
	m.eolLength = 0
	if endsLine {
		m.eolLength = 1
		if len(piece) > 1 && piece[len(piece)-2] == '\r' {
			m.eolLength = 2
		}
	}
	m.lineLength += len(piece) - m.eolLength
	if endsLine {
		m.recordLineLength()
	}
	return err
}

// recordLineLength updates the longest line, unless the message is transfer-encoded, and resets the length.
func (m *messageParser) recordLineLength() {
	if m.depth == 0 {
		m.summary.LongestLineBytes = max(m.summary.LongestLineBytes, m.lineLength)
	}
	m.lineLength = 0
}

// dispatch handles a piece as a boundary, body content or header text. startsLine is set at the start of a line.
func (m *messageParser) dispatch(piece []byte, startsLine bool) error {
	if startsLine && len(piece) > 2 && piece[0] == '-' && piece[1] == '-' {
		at, last, err := m.matchBoundary(piece)
		if err != nil {
			return err
		}
		if at >= 0 {
			return m.handleBoundary(at, last)
		}
	}
	if m.headerText == nil {
		if m.body != nil {
			return m.body.write(piece)
		}
		return nil // preamble or epilogue
	}
	if startsLine && (string(piece) == "\r\n" || string(piece) == "\n") {
		return m.endHeader(int64(len(piece)))
	}
	m.headerText = append(m.headerText, piece...)
	if len(m.headerText) > maxHeaderBytes {
		return header.ErrTooLong
	}
	return nil
}

// matchBoundary returns the level whose boundary is on the line, or -1, and whether it is the closing boundary.
// It fails if a multipart section uses two readings of its boundary, because either could hide the parts of the other.
func (m *messageParser) matchBoundary(line []byte) (levelIndex int, closing bool, err error) {
	line = bytes.TrimRight(line[len("--"):], " \t\r\n")
	for levelIndex = len(m.openLevels) - 1; levelIndex >= 0; levelIndex-- {
		l := &m.openLevels[levelIndex]
		matched := false
		for _, b := range l.boundaries {
			rest, ok := bytes.CutPrefix(line, []byte(b))
			if !ok || (len(rest) > 0 && string(rest) != "--") {
				continue
			}
			if l.usedBoundary != "" && l.usedBoundary != b {
				return -1, false, malformedErrorf("a multipart section uses two different boundaries")
			}
			l.usedBoundary = b
			matched = !l.closed
			closing = len(rest) > 0
		}
		if matched {
			return levelIndex, closing, nil
		}
	}
	return -1, false, nil
}

// handleBoundary closes everything inside the level at levelIndex, and then starts the next part or, if closing is set,
// closes the level too.
func (m *messageParser) handleBoundary(levelIndex int, closing bool) error {
	preamble := m.body != nil && len(m.body.info.boundaries) > 0 && levelIndex == len(m.openLevels)-1
	if err := m.closeLevels(levelIndex + 1); err != nil {
		return err
	}
	l := &m.openLevels[levelIndex]
	s := m.summary
	if preamble && !closing && l.partIndex == len(s.Parts)-1 && s.Parts[l.partIndex].Name == "" {
		s.Parts = s.Parts[:l.partIndex] // the ambiguous multipart has parts, and no name or files of its own
	}
	switch {
	case !closing:
		m.headerText = []byte{}
	case len(l.boundaries) > 1:
		l.closed = true
	default:
		m.openLevels = m.openLevels[:levelIndex]
	}
	return nil
}

// closeLevels finishes the current part and closes the levels from index to onward.
func (m *messageParser) closeLevels(firstLevel int) error {
	if m.headerText != nil { // a part without a body
		if err := m.endHeader(0); err != nil {
			return err
		}
		m.headerText = nil
	}
	if m.body != nil {
		if err := m.body.close(m.eolLength); err != nil {
			return err
		}
		m.body = nil
	}
	for _, l := range m.openLevels[firstLevel:] {
		if len(l.boundaries) == 0 {
			m.summary.Parts[l.partIndex].Size = max(0, m.offset-int64(m.eolLength)-l.start)
		}
	}
	m.openLevels = m.openLevels[:firstLevel]
	return nil
}

// endHeader parses the completed header and starts the body that it describes. blankLineLen is the length of the blank
// line in between.
func (m *messageParser) endHeader(blankLineLen int64) error {
	text := m.headerText
	m.headerText = nil
	h, err := parseHeader(text)
	if err != nil {
		return err
	}
	if len(m.openLevels) == 0 && m.depth == 0 {
		if err := ValidateHeader(h); err != nil {
			return err
		}
		m.summary.Fields = appendFields(m.summary.Fields, h)
	} else if s := m.summary; m.depth == 0 && len(m.openLevels[len(m.openLevels)-1].boundaries) == 0 {
		// A level without boundaries is an attached message.
		s.attachedBytes += len(text)
		if s.attachedBytes <= maxAttachedHeaderBytes {
			s.attachedFields = appendFields(s.attachedFields, h)
		}
	}
	info := parsePartInfo(h, len(m.openLevels) > 0 && m.openLevels[len(m.openLevels)-1].isDigest)
	if m.depth+len(m.openLevels) >= maxDepth {
		return malformedErrorf("MIME parts are nested more than %d levels deep", maxDepth)
	}
	if slices.ContainsFunc(info.boundaries, func(b string) bool { return len(b) > maxBoundaryBytes }) {
		return malformedErrorf("a MIME boundary is longer than %d bytes", maxBoundaryBytes)
	}
	if len(info.boundaries) > maxBoundaryVariants {
		return malformedErrorf("a multipart section declares more than %d boundaries", maxBoundaryVariants)
	}
	at := len(m.summary.Parts)
	if len(info.boundaries) > 0 {
		m.openLevels = append(m.openLevels, nestingLevel{boundaries: info.boundaries, isDigest: info.mediaType == "multipart/digest", partIndex: at})
		if !info.ambiguous {
			return nil
		}
		// A mail client that finds no boundary offers the multipart as a file, so its preamble is read as one.
	}
	for _, name := range info.names {
		if err := m.summary.add(Part{Name: name, Extension: header.FileExtension(name), Type: info.mediaType}); err != nil {
			return err
		}
	}
	if info.isMessage() && info.encoding == "" {
		m.openLevels = append(m.openLevels, nestingLevel{partIndex: at, start: m.offset + blankLineLen})
		m.headerText = []byte{}
		return nil
	}
	m.body = newBody(m, info, at)
	return nil
}

// add appends a part, and fails if there are too many.
func (s *Summary) add(p Part) error {
	if len(s.Parts) >= maxParts {
		return malformedErrorf("it has more than %d parts and files", maxParts)
	}
	s.Parts = append(s.Parts, p)
	return nil
}
