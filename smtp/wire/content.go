package wire

import (
	"bytes"
	"errors"
	"io"
)

// errExcessData means that a rejected message continues far beyond the size limit. The connection is closed.
var errExcessData = errors.New("the client keeps sending data for a message that has been rejected")

// maxOwnClientExcessBytes is how many more bytes of a rejected message are read from one of our own clients.
const maxOwnClientExcessBytes = 1 << 30

// discardLimit returns how much of a rejected message is read. A client sees the reply only after it has sent the whole
// message, so a scanner that is cut off reports a network error instead of the size limit.
func (c *Conn) discardLimit() int64 {
	limit := 2*c.o.MaxMessageBytes + largeBufferBytes
	if c.session != nil && c.session.IsOwnClient() {
		limit += maxOwnClientExcessBytes
	}
	return limit
}

// lineStart says whether the scan is at the start of a line, and how the previous line ended.
type lineStart uint8

const (
	midLine lineStart = iota
	// afterCRLF is where a dot is dot-stuffing or the end of the content.
	afterCRLF
	// afterLF follows a bare LF. A lone dot here does not end the content for us, but may for another server.
	afterLF
)

// contentValidator checks the size, line lengths, line endings and NUL bytes of content. It keeps the first
// fault.
type contentValidator struct {
	maxBytes     int64 // maximum content size
	maxLineBytes int   // maximum line length, including CRLF
	size         int64
	col          int  // length of the current line so far
	afterCR      bool // the previous byte was CR
	lineStart    lineStart
	violation    protocolError
	// willRepair is set if a repair follows, so that bare CR and NUL are not faults.
	willRepair bool
}

// newContentValidator returns a validator with the given limits on content size and line length.
func newContentValidator(size int64, line int) contentValidator {
	return contentValidator{maxBytes: size, maxLineBytes: line, lineStart: afterCRLF}
}

// scan validates the next bytes of the content.
func (v *contentValidator) scan(p []byte) {
	for len(p) > 0 {
		n := v.scanValidLines(p, false)
		if n == 0 {
			n = v.scanLine(p)
		}
		p = p[n:]
	}
}

// scanValidLines is the fast path: it consumes well-formed lines and returns the number of bytes, or zero if
// scanLine is needed. With dots, it stops before a line that starts with a dot. It makes one search per line
// and detects bare LFs by counting all LFs.
func (v *contentValidator) scanValidLines(p []byte, dots bool) int {
	if v.afterCR || v.violation != noError {
		return 0
	}
	n := 0
	lines := 0
	col := v.col
	for {
		i := bytes.IndexByte(p[n:], '\r')
		if i < 0 {
			i = len(p) - n
		}
		if col+i+len("\r\n") > v.maxLineBytes {
			break
		}
		if n+i+1 >= len(p) { // the line is incomplete
			n += i
			col += i
			break
		}
		if p[n+i+1] != '\n' {
			break
		}
		n = n + i + 2
		col = 0
		lines++
		if n == len(p) || (dots && p[n] == '.') {
			break
		}
	}
	if bytes.Count(p[:n], []byte("\n")) != lines {
		v.fail(bareLF)
		return 0
	}
	if n > 0 {
		v.checkSizeAndNUL(p[:n])
		v.col = col
		v.lineStart = midLine
		if col == 0 {
			v.lineStart = afterCRLF
		}
	}
	return n
}

// scanLine validates the bytes up to and including the next LF, and returns their number.
func (v *contentValidator) scanLine(p []byte) int {
	i := bytes.IndexByte(p, '\n')
	if i < 0 {
		v.checkSizeAndNUL(p)
		v.scanText(p)
		return len(p)
	}
	v.checkSizeAndNUL(p[:i+1])
	v.scanText(p[:i])
	v.lineStart = afterCRLF
	if !v.afterCR {
		v.lineStart = afterLF
		v.fail(bareLF)
	}
	v.col++
	if v.col > v.maxLineBytes {
		v.fail(longLine)
	}
	v.col = 0
	v.afterCR = false
	return i + 1
}

// scanText validates part of a line, which must not contain LF.
func (v *contentValidator) scanText(p []byte) {
	if len(p) == 0 {
		return
	}
	if v.afterCR || bytes.IndexByte(p[:len(p)-1], '\r') >= 0 {
		v.fail(bareCR)
	}
	v.afterCR = p[len(p)-1] == '\r'
	v.lineStart = midLine
	v.col += len(p)
	if v.col > v.maxLineBytes {
		v.fail(longLine)
	}
}

// checkSizeAndNUL adds p to the size and performs the checks that do not depend on lines.
func (v *contentValidator) checkSizeAndNUL(p []byte) {
	v.size += int64(len(p))
	if v.size > v.maxBytes {
		v.fail(tooBig)
	}
	if bytes.IndexByte(p, 0) >= 0 {
		v.fail(nulByte)
	}
}

// checkEnd rejects content that ends with a bare CR.
func (v *contentValidator) checkEnd() {
	if v.afterCR {
		v.fail(bareCR)
	}
}

// fail records f unless there is an earlier fault.
func (v *contentValidator) fail(f protocolError) {
	if v.violation == noError && !(v.willRepair && (f == bareCR || f == nulByte)) {
		v.violation = f
	}
}

// discard reads and drops content up to its end. It returns errExcessData if the client continues beyond
// limit bytes.
func (v *contentValidator) discard(next func([]byte) (int, error), limit int64) error {
	scratch := make([]byte, 4<<10)
	for {
		_, err := next(scratch)
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case v.size > limit:
			return errExcessData
		}
	}
}

// dotReader decodes the content of DATA (RFC 5321, section 4.5.2). Read fails as soon as it finds a fault;
// io.EOF means that the content is complete and valid.
type dotReader struct {
	in        *reader
	validator contentValidator
	done      bool
	err       error // connection error, or the reply to SMTP smuggling
	// doubledCR is set if the DATA command ended with CR CR LF. Only then does "." CR CR LF end the content. From any
	// other client, that sequence could be part of a message written by a third party.
	doubledCR bool
}

// newDotReader returns a dotReader with the given limits on content size and line length.
func newDotReader(in *reader, size int64, line int) *dotReader {
	return &dotReader{in: in, validator: newContentValidator(size, line)}
}

// Read implements io.Reader.
func (d *dotReader) Read(p []byte) (int, error) {
	if d.validator.violation != noError {
		return 0, d.validator.violation.reply()
	}
	n, err := d.decode(p)
	if d.validator.violation != noError {
		return 0, d.validator.violation.reply()
	}
	return n, err
}

// discardRest reads and drops the content up to a total of limit bytes. After an error the connection is unusable.
func (d *dotReader) discardRest(limit int64) error {
	if d.done {
		return nil
	}
	return d.validator.discard(d.decode, limit)
}

// decode decodes the buffered input into p. It blocks only for the first byte.
func (d *dotReader) decode(p []byte) (int, error) {
	n := 0
	for n < len(p) {
		if d.done {
			break
		}
		if d.err != nil {
			break
		}
		if len(d.in.buffered()) == 0 {
			if n > 0 {
				return n, nil
			}
			d.err = unexpectedEOF(d.in.fill())
			if d.err != nil {
				break
			}
		}
		if d.validator.lineStart != midLine && d.handleDot() {
			continue
		}
		n += d.copyLines(p[n:])
	}
	switch {
	case n > 0:
		return n, nil
	case d.err != nil:
		return 0, d.err
	case d.done:
		return 0, io.EOF
	}
	return 0, nil
}

// handleDot handles a dot at the start of a line. It reports whether the content ended or an error occurred.
func (d *dotReader) handleDot() bool {
	lineStart := d.validator.lineStart
	d.validator.lineStart = midLine
	b := d.in.buffered()
	if b[0] != '.' {
		return false
	}
	d.err = unexpectedEOF(d.in.ensureBuffered(2))
	if d.err != nil {
		return true
	}
	end := 1 // index of the first byte after the dot and the CRs of a line ending
	for d.in.buffered()[end] == '\r' && (end == 1 || (end == 2 && d.doubledCR)) {
		end++
		d.err = unexpectedEOF(d.in.ensureBuffered(end + 1))
		if d.err != nil {
			return true
		}
	}
	b = d.in.buffered()
	endsWithCRLF := end > 1 && b[end] == '\n'
	switch {
	// The dot is the end of the content.
	case endsWithCRLF && lineStart == afterCRLF, d.in.endings == mostlyLF && b[end] == '\n':
		d.in.advance(end + 1)
		d.in.releaseLargeBuffer() // the session now waits for its commit
		d.done = true
		d.validator.checkEnd()
		return true
	case d.in.endings == mostlyCRLF && (lineStart == afterLF || b[1] == '\n'):
		// The repair removes a stuffed dot after a bare LF, because that is a line ending only in text.
	// A lone dot with mixed line endings may be SMTP smuggling.
	case endsWithCRLF || b[1] == '\n':
		d.validator.fail(smuggled)
		d.err = smuggled.reply()
		return true
	// Remove the stuffed dot (RFC 5321, section 4.5.2).
	case lineStart == afterCRLF, d.in.endings == mostlyLF:
		d.in.advance(1)
	}
	return false
}

// copyLines validates buffered lines and copies them to p, stopping before a leading dot. It returns the
// number of bytes.
func (d *dotReader) copyLines(p []byte) int {
	b := d.in.buffered()
	b = b[:min(len(b), len(p))]
	var n int
	if d.in.endings == onlyCRLF {
		n = d.validator.scanValidLines(b, true)
	} else {
		n = d.validator.scanToDot(b)
	}
	if n == 0 {
		n = d.validator.scanLine(b)
	}
	copy(p, b[:n])
	d.in.advance(n)
	return n
}

// unexpectedEOF converts io.EOF, so that a closed connection is not mistaken for the end of the content.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
