package outgoing

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"quorumta/mail/header"
)

const (
	// maxPartHeaderBytes limits the size of a part's header, pieceSize how much of a line is processed at once, and
	// maxParts the number of parts in a message.
	maxPartHeaderBytes = 1 << 20
	pieceSize          = 32 << 10
	maxParts           = 10_000
	// maxDepth limits the nesting of multiparts.
	maxDepth = 100
)

// errTooComplex means that a message exceeds the limit on header size, number of parts or nesting depth.
var errTooComplex = errors.New("the message has too many MIME parts or its headers are too long")

// entity is a MIME entity (RFC 2045, section 2.4). The first entity is the message itself.
type entity struct {
	// raw is the header as read, including the empty line after it unless the entity is truncated before that
	// line.
	raw []byte
	// media is the lowercase media type, and encoding the Content-Transfer-Encoding.
	media, encoding string
	// top is set for the header of a message (top-level or embedded), as opposed to a body part.
	top bool
	// leaf is set if the entity has a plain body, not subparts or an embedded message.
	leaf bool
	// signed is set if the entity is, or is inside, a signed part.
	signed bool
}

// mimeVisitor receives the elements that a walker finds, in order. A piece is all or part of one line, without the
// line ending; first and last report whether it starts and ends the line.
type mimeVisitor interface {
	visitEntity(e *entity)
	// visitBody receives a piece of a leaf's body, and end is called after the body. If delimited is true, the
	// final line ending belongs to the delimiter that follows.
	visitBody(piece []byte, first, last bool)
	endBody(delimited bool)
	// visitBetweenParts receives a piece of the text between parts: a delimiter, preamble or epilogue.
	visitBetweenParts(piece []byte, first, last, signed bool)
}

// multipartFrame is an open multipart on the walker's stack.
type multipartFrame struct {
	delimiter string // "--" and the boundary
	signed    bool   // it is inside a signed part
	signs     bool   // its first part is signed (RFC 1847, section 2.1)
	digest    bool   // its parts default to message/rfc822
	parts     int
}

// mimeWalker parses the MIME structure of a message as a stream and calls a visitor.
type mimeWalker struct {
	in     *bufio.Reader
	v      mimeVisitor
	frames []multipartFrame
	header []byte
	parts  int
	// section is the section that the next line belongs to.
	section section
	// top is set if the current header is that of a message.
	top bool
	// signed is set while the input is inside a signed part.
	signed bool
	// inLine is set if the last piece did not end its line.
	inLine bool
}

type section uint8

const (
	inHeader section = iota
	inBody
	inBetween
)

func newMIMEWalker(r io.Reader, v mimeVisitor) *mimeWalker {
	return &mimeWalker{in: bufio.NewReaderSize(r, pieceSize), v: v, top: true}
}

// step reads and processes one piece of a line. It returns io.EOF at the end of the message.
func (w *mimeWalker) step() error {
	line, err := w.in.ReadSlice('\n')
	ended := err == nil
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) && (!errors.Is(err, io.EOF) || len(line) == 0) {
		if errors.Is(err, io.EOF) {
			w.finish()
		}
		return err
	}
	if errors.Is(err, bufio.ErrBufferFull) && line[len(line)-1] == '\r' && w.in.UnreadByte() == nil {
		line = line[:len(line)-1] // keep CRLF in one piece
	}
	first := !w.inLine
	w.inLine = !ended
	text := line
	if ended {
		text = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
	}
	if first {
		if i, closing := w.matchDelimiter(text); i >= 0 {
			return w.handleDelimiter(i, closing, text, ended)
		}
	}
	switch w.section {
	case inHeader:
		if len(w.header)+len(line) > maxPartHeaderBytes {
			return errTooComplex
		}
		w.header = append(w.header, line...)
		if first && ended && len(text) == 0 {
			return w.beginEntity()
		}
	case inBody:
		w.v.visitBody(text, first, ended)
	default:
		w.v.visitBetweenParts(text, first, ended, w.signed)
	}
	return nil
}

// matchDelimiter returns the index of the open multipart that line delimits, or -1, and whether line is its
// closing delimiter (RFC 2046, section 5.1.1).
func (w *mimeWalker) matchDelimiter(line []byte) (frame int, closing bool) {
	if len(w.frames) == 0 || !bytes.HasPrefix(line, []byte("--")) {
		return -1, false
	}
	line = bytes.TrimRight(line, " \t")
	for i, v := range slices.Backward(w.frames) {
		rest, ok := bytes.CutPrefix(line, []byte(v.delimiter))
		if ok && (len(rest) == 0 || string(rest) == "--") {
			return i, len(rest) > 0
		}
	}
	return -1, false
}

// handleDelimiter ends the current entity at a delimiter of frame i, and prepares for the next part or the
// epilogue.
func (w *mimeWalker) handleDelimiter(i int, closing bool, line []byte, ended bool) error {
	if w.section == inHeader { // truncated header
		if err := w.beginEntity(); err != nil {
			return err
		}
	}
	if w.section == inBody {
		w.v.endBody(true)
	}
	w.v.visitBetweenParts(line, true, ended, false)
	w.frames = w.frames[:i+1]
	w.section = inHeader
	if closing {
		w.signed = w.frames[i].signed
		w.frames = w.frames[:i]
		w.section = inBetween
	}
	w.header = w.header[:0]
	w.top = false
	return nil
}

// beginEntity parses the header just read, passes the entity to the visitor and prepares to read its content.
func (w *mimeWalker) beginEntity() error {
	w.parts++
	if w.parts > maxParts {
		return errTooComplex
	}
	e := entity{raw: w.header, top: w.top, media: "text/plain", encoding: "7bit"}
	if n := len(w.frames); n > 0 && !w.top {
		f := &w.frames[n-1]
		f.parts++
		w.signed = f.signed || (f.signs && f.parts == 1)
		if f.digest {
			e.media = "message/rfc822" // RFC 2046, section 5.1.5
		}
	}
	e.signed = w.signed
	boundary := e.parseHeader()
	unencoded := e.encoding != "base64" && e.encoding != "quoted-printable"
	isEmbeddedMessage := unencoded && (e.media == "message/rfc822" || e.media == "message/news")
	isMultipart := boundary != "" // regardless of the declared encoding (RFC 2045, section 6.4)
	e.leaf = !isEmbeddedMessage && !isMultipart
	w.v.visitEntity(&e)
	w.header = w.header[:0]
	switch {
	case isEmbeddedMessage:
		w.section = inHeader
		w.top = true
	case isMultipart:
		if len(w.frames) == maxDepth {
			return errTooComplex
		}
		w.frames = append(w.frames, multipartFrame{
			delimiter: "--" + boundary, digest: e.media == "multipart/digest", signs: e.media == "multipart/signed", signed: e.signed,
		})
		w.section = inBetween
	default:
		w.section = inBody
	}
	return nil
}

// parseHeader sets the entity's media type and encoding from its header, and returns the boundary if it is a
// multipart. If there are several Content-Type fields, the first with a boundary wins, as in mail clients.
func (e *entity) parseHeader() (boundary string) {
	known := false
	for rest := e.raw; boundary == ""; {
		start, end := findField(rest, "Content-Type")
		if start == end {
			break
		}
		media, parameters := header.ParseParameters(header.Field(rest[start:end]).Value())
		if strings.HasPrefix(media, "multipart/") {
			boundary = strings.TrimRight(header.ParameterValue(parameters, "boundary"), " \t\r\n")
		}
		if boundary != "" || (!known && strings.Contains(media, "/")) {
			e.media = media
			known = true
		}
		rest = rest[end:]
	}
	if value, ok := fieldValue(e.raw, "Content-Transfer-Encoding"); ok {
		e.encoding, _ = header.ParseParameters(value)
	}
	return boundary
}

// finish ends the entity that is still open at the end of the message.
func (w *mimeWalker) finish() {
	if w.section == inHeader && len(w.header) > 0 && w.beginEntity() != nil {
		return
	}
	if w.section == inBody {
		w.v.endBody(false)
	}
	w.section = inBetween
}

// fieldValue returns the unfolded value of the first header field with the given name.
func fieldValue(header []byte, name string) (string, bool) {
	start, end := findField(header, name)
	if start == end {
		return "", false
	}
	_, value, _ := bytes.Cut(header[start:end], []byte(":"))
	return strings.TrimSpace(strings.NewReplacer("\r", "", "\n", "").Replace(string(value))), true
}

// findField returns the byte range of the first header field with the given name, including its line ending.
// The range is empty if there is no such field.
func findField(header []byte, name string) (start, end int) {
	for at := 0; at < len(header); {
		next := at
		for {
			i := bytes.IndexByte(header[next:], '\n')
			if i < 0 {
				next = len(header)
				break
			}
			next += i + 1
			if next == len(header) || (header[next] != ' ' && header[next] != '\t') {
				break
			}
		}
		label, _, ok := bytes.Cut(header[at:next], []byte(":"))
		if ok && strings.EqualFold(strings.TrimRight(string(label), " \t"), name) {
			return at, next
		}
		at = next
	}
	return 0, 0
}
