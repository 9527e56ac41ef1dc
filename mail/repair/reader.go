package repair

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"sync"
)

const (
	bufferSize = 32 << 10
	// maxLineBytes is how much of a line is examined to recognize a header field or a delimiter.
	maxLineBytes = 1000
	// maxHeaderBytes and maxDepth limit the size of a header and the nesting of multiparts. Beyond them the structure is
	// unknown, so a NUL may be data.
	maxHeaderBytes = 1 << 20
	maxDepth       = 100
	crlf           = "\r\n"
	// lookahead is the longest text that can precede a boundary.
	lookahead = len("\r\r\n--")
)

// ErrBinary means that a message has unencoded data that can be neither repaired nor encoded.
var ErrBinary = errors.New("the message has a binary or UTF-16 part that cannot be relayed unchanged; encode it as base64")

// Options describes the source of the content.
type Options struct {
	// CREndsLine makes a bare CR in text a line ending instead of a space.
	CREndsLine bool
	// StuffedAfterLF is set if a dot after a bare LF may still be doubled (RFC 5321, section 4.5.2).
	StuffedAfterLF bool
}

// multipart is a multipart whose closing delimiter has not been read.
type multipart struct {
	boundary string
	// signed is set if a signature covers its parts, and digest if they are messages by default.
	signed, digest bool
}

// buffers holds the memory of a Reader.
type buffers struct {
	in *bufio.Reader
	// head is the repaired header that has not been written yet, without its empty line. bufferedBody is the
	// unprocessed start or rest of its body, and out is the output.
	head, bufferedBody, out []byte
}

// Pool creates Readers, and reuses the memory of those that have been read to the end. The zero value is ready to use.
// It is safe for concurrent use.
type Pool struct{ buffers sync.Pool }

// Reader reads repaired content, which has no NUL, has CR and LF only as CRLF, and ends with CRLF unless it is empty.
type Reader struct {
	*buffers      // nil once the last byte has been returned
	pool          *Pool
	returnedBytes int   // bytes of out that Read has returned
	srcErr        error // has ended the input
	err           error // ends the output
	text          textRepairer

	openMultiparts []multipart
	// lineEnd is the line ending of the last delimiter. Before the next one, it does not belong to the body.
	lineEnd string
	// inHeader is set while a header is being read, and inField inside one of its lines.
	inHeader, inField bool
	// topOfMessage is set if that header starts a message, and hasEmptyLine if an empty line has ended it.
	topOfMessage, hasEmptyLine bool
	// signed is set if a signature covers the current entity, and inDigest if it is a message by default.
	signed, inDigest bool
	// atBodyStart is set if nothing of the body has been read.
	atBodyStart bool
	part        part
}

// NewReader returns a Reader of the message in src. It fails with the error of src, or with ErrBinary.
func (p *Pool) NewReader(src io.Reader, o Options) *Reader {
	b, _ := p.buffers.Get().(*buffers)
	if b == nil {
		b = &buffers{in: bufio.NewReaderSize(nil, bufferSize)}
	}
	b.in.Reset(src)
	return &Reader{buffers: b, pool: p, text: textRepairer{Options: o}, lineEnd: "\r\n", inHeader: true, topOfMessage: true}
}

// EndedInData reports whether the content, which must have been read completely, ended inside an encoded part.
func (r *Reader) EndedInData() bool { return r.part.mode == encoding }

// Read implements io.Reader. Once it has some output, it does not wait for more input. It releases its buffers at the end.
func (r *Reader) Read(p []byte) (int, error) {
	if r.buffers == nil {
		return 0, r.err
	}
	if r.returnedBytes == len(r.out) {
		r.returnedBytes = 0
		r.out = r.out[:0]
		for r.err == nil && (len(r.out) == 0 || (len(r.out) < len(p) && r.in.Buffered() > lookahead)) {
			r.err = r.step()
		}
	}
	n := copy(p, r.out[r.returnedBytes:])
	r.returnedBytes += n
	if n == 0 && len(r.out) == 0 {
		r.release()
		return 0, r.err
	}
	return n, nil
}

// release returns the buffers to the pool, unless an unusual message has made them large.
func (r *Reader) release() {
	if b := r.buffers; cap(b.head)+cap(b.bufferedBody)+cap(b.out) <= 8*bufferSize {
		b.in.Reset(nil)
		b.head = b.head[:0]
		b.bufferedBody = b.bufferedBody[:0]
		r.pool.buffers.Put(b)
	}
	r.buffers = nil
}

// peek returns the buffered input, which has at least n bytes unless the input has ended.
func (r *Reader) peek(n int) []byte {
	if r.srcErr == nil {
		_, r.srcErr = r.in.Peek(n)
	}
	b, _ := r.in.Peek(r.in.Buffered()) // these bytes are buffered
	return b
}

// peekLine returns the line that starts after offset buffered bytes, or its first maxLineBytes bytes.
func (r *Reader) peekLine(offset int) []byte {
	for b := r.peek(offset); ; b = r.peek(len(b) + 1) {
		line := b[offset:min(len(b), offset+maxLineBytes)]
		if i := bytes.IndexByte(line, '\n'); i >= 0 {
			return line[:i+1]
		}
		if len(line) == maxLineBytes || r.srcErr != nil {
			return line
		}
	}
}

// consume discards n buffered bytes.
func (r *Reader) consume(n int) { _, _ = r.in.Discard(n) }

// step processes some input. It returns io.EOF after the last.
func (r *Reader) step() error {
	switch {
	case len(r.peek(1)) > 0 && r.inHeader:
		r.readHeaderLine()
		return nil
	case r.in.Buffered() > 0:
		return r.readBody()
	case r.srcErr != io.EOF:
		return r.srcErr
	case r.inHeader:
		r.beginText(plainText)
	}
	if err := r.endBody(true); err != nil {
		return err
	}
	r.out = r.text.appendEnd(r.out)
	return io.EOF
}

// readHeaderLine reads a line of a header, or part of a long one. The first line that is not part of a field starts
// the body.
func (r *Reader) readHeaderLine() {
	line := r.peekLine(0)
	switch {
	case r.inField:
	case string(bytes.TrimLeft(line, "\r\x00")) == "\n":
		n := len(r.head)
		r.head = r.text.appendRepaired(r.head, line)[:n]
		r.hasEmptyLine = true
		r.consume(len(line))
		r.beginBody()
		return
	case !r.continuesHeader(line):
		r.beginBody()
		return
	}
	r.head = r.text.appendRepaired(r.head, line)
	r.inField = line[len(line)-1] != '\n'
	r.consume(len(line))
	if len(r.head) > maxHeaderBytes {
		r.inHeader = false
		r.inField = false
		r.beginText(textUnlessNUL)
	}
}

// continuesHeader reports whether line starts or continues a field, or is the first line of a message in an mbox file.
func (r *Reader) continuesHeader(line []byte) bool {
	if line[0] == ' ' || line[0] == '\t' {
		return len(r.head) > 0
	}
	if bytes.HasPrefix(bytes.TrimLeft(line, ">"), []byte("From ")) {
		return true
	}
	name, _, found := bytes.Cut(line, []byte(":"))
	if depth, _ := r.matchDelimiter(line); depth >= 0 || !found {
		return false
	}
	return !bytes.ContainsFunc(bytes.TrimRight(name, " \t"), func(c rune) bool { return c != 0 && (c <= ' ' || c > '~') })
}

// flushHeader writes the header that has been held back.
func (r *Reader) flushHeader() {
	r.out = append(r.out, r.head...)
	if r.hasEmptyLine {
		r.out = append(r.out, crlf...)
	}
	r.head = r.head[:0]
	r.hasEmptyLine = false
}

// beginBody parses the header that has been read, and prepares for its body.
func (r *Reader) beginBody() {
	e := parseEntity(r.head)
	if e.mediaType == "" && r.inDigest {
		e.mediaType = "message/rfc822" // RFC 2046, section 5.1.5
	}
	r.inDigest = false
	r.signed = r.signed || e.hasSignature
	r.inHeader = e.isMessage()
	r.atBodyStart = true
	switch {
	case e.isMessage():
		r.beginText(plainText)
		r.topOfMessage = true
	case e.boundary == "":
		r.beginLeaf(e)
	case len(r.openMultiparts) == maxDepth:
		r.beginText(textUnlessNUL)
	default:
		signed := r.signed || e.mediaType == "multipart/signed" || e.mediaType == "multipart/encrypted"
		r.openMultiparts = append(r.openMultiparts, multipart{boundary: e.boundary, signed: signed, digest: e.mediaType == "multipart/digest"})
		r.beginText(plainText)
	}
}

// readBody reads a delimiter, or the buffered body up to the next line that may be one.
func (r *Reader) readBody() error {
	b := r.peek(lookahead + len(crlf))
	start := 0
	switch {
	case len(r.openMultiparts) == 0:
	case len(b) >= len(r.lineEnd) && string(b[:len(r.lineEnd)]) == r.lineEnd:
		start = len(r.lineEnd)
	case b[0] == '\n':
		start = 1
	}
	if len(r.openMultiparts) > 0 && (start > 0 || r.atBodyStart) && bytes.HasPrefix(b[start:], []byte("--")) {
		line := r.peekLine(start)
		if depth, closing := r.matchDelimiter(line); depth >= 0 {
			return r.readDelimiter(r.peek(0)[:start+len(line)], depth, closing)
		}
		b = r.peek(0)
	}
	r.atBodyStart = false
	b = b[:r.bodyLen(b, start)]
	r.consume(len(b))
	return r.writeBody(b)
}

// bodyLen returns how much of the buffered input b certainly belongs to the body, given that its first start bytes do.
// It is at least one byte, and does not end inside a CRLF that belongs to the body.
func (r *Reader) bodyLen(b []byte, start int) int {
	if len(r.openMultiparts) > 0 {
		if i := bytes.Index(b[start:], []byte("\n--")); i >= 0 {
			line := b[start : start+i+1]
			if bytes.HasSuffix(line, []byte(r.lineEnd)) {
				return start + len(line) - len(r.lineEnd)
			}
			return start + i
		}
	}
	if r.srcErr != nil {
		return len(b)
	}
	n := len(b) - lookahead
	if b[n-1] == '\r' && b[n] == '\n' {
		n--
	}
	return n
}

// matchDelimiter returns the index of the open multipart that line delimits, or -1, and whether it closes it
// (RFC 2046, section 5.1.1).
func (r *Reader) matchDelimiter(line []byte) (depth int, closing bool) {
	line, ok := bytes.CutPrefix(bytes.TrimRight(line, " \t\r\n\x00"), []byte("--"))
	for i := len(r.openMultiparts) - 1; ok && i >= 0; i-- {
		if string(line) == r.openMultiparts[i].boundary {
			return i, false
		}
		if name, found := bytes.CutSuffix(line, []byte("--")); found && string(name) == r.openMultiparts[i].boundary {
			return i, true
		}
	}
	return -1, false
}

// readDelimiter ends the body at a delimiter of r.open[depth], which includes the line endings around it.
func (r *Reader) readDelimiter(delimiter []byte, depth int, closing bool) error {
	if err := r.endBody(false); err != nil {
		return err
	}
	r.out = r.text.appendRepaired(r.out, delimiter)
	r.consume(len(delimiter))
	r.beginText(plainText)
	r.atBodyStart = true
	r.openMultiparts = r.openMultiparts[:depth+1]
	if closing {
		r.openMultiparts = r.openMultiparts[:depth]
		return nil
	}
	for _, end := range []string{"\n", "\r\n", "\r\r\n"} {
		if bytes.HasSuffix(delimiter, []byte(end)) {
			r.lineEnd = end
		}
	}
	r.inHeader = true
	r.topOfMessage = false
	r.signed = r.openMultiparts[depth].signed
	r.inDigest = r.openMultiparts[depth].digest
	return nil
}
