package outgoing

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"math/bits"
	"mime/quotedprintable"
	"strings"
	"unicode/utf8"

	"quorumta/mail/header"
)

// encodedLineLength is the maximum length of an encoded line (RFC 2045, sections 6.7 and 6.8).
const encodedLineLength = 76

// convertingReader converts a message as it is read. It is the visitor of its own walker.
type convertingReader struct {
	w    *mimeWalker
	out  bytes.Buffer
	plan *ConversionPlan
	n    int // index of the next entity
	err  error

	body io.WriteCloser // encodes the body; nil if it is not re-encoded
	// pendingEOL is set if an input line has ended and its CRLF has not been written yet.
	pendingEOL bool
	change     partConversion
	column     int    // output column, for rewrapped bodies and text between parts
	field      []byte // the field being collected, for toFields
}

// Reader returns a reader of the converted message. r must supply the content that was surveyed.
func (p *ConversionPlan) Reader(r io.Reader) io.Reader {
	c := &convertingReader{plan: p}
	c.w = newMIMEWalker(r, c)
	return c
}

// Read implements io.Reader.
func (r *convertingReader) Read(p []byte) (int, error) {
	for r.out.Len() == 0 && r.err == nil {
		r.err = r.w.step()
	}
	if r.out.Len() > 0 {
		return r.out.Read(p)
	}
	return 0, r.err
}

// visitEntity writes the header of e and sets up the encoder for its body.
func (r *convertingReader) visitEntity(e *entity) {
	r.change = unchanged
	if r.n < len(r.plan.changes) {
		r.change = r.plan.changes[r.n]
	}
	r.n++
	r.pendingEOL = false
	r.body = nil
	r.writeHeader(e)
	switch r.change {
	case toQuotedPrintable:
		r.body = quotedprintable.NewWriter(&r.out)
	case toBase64:
		r.body = base64.NewEncoder(base64.StdEncoding, &lineWrapper{w: &r.out})
	}
}

// writeHeader writes the header of e, labeled with the transfer encoding that its body will have.
func (r *convertingReader) writeHeader(e *entity) {
	raw := e.raw
	encoding := ""
	switch {
	case r.change == toQuotedPrintable:
		encoding = "quoted-printable"
	case r.change == toBase64:
		encoding = "base64"
	case r.plan.want.SevenBit && !e.signed && (e.encoding == "8bit" || e.encoding == "binary"):
		encoding = "7bit" // the content is 7-bit after conversion
	}
	if encoding != "" {
		raw = withTransferEncoding(e, encoding, r.change == toQuotedPrintable && !r.plan.parts[r.n-1].eightBit)
	}
	// r.n counts the entities, so 1 is the message's own header.
	if !e.signed && ((r.plan.want.SevenBit && r.n > 1) || (r.plan.want.Header && r.n == 1)) {
		raw = asciiHeader(raw)
	}
	if !r.plan.want.Lines || e.signed {
		r.out.Write(raw)
		return
	}
	for line := range bytes.Lines(raw) {
		r.writeFolded(bytes.Clone(line))
	}
}

// withTransferEncoding returns the header of e with its Content-Transfer-Encoding replaced. A non-MIME message
// also gets MIME-Version and, unless it is ASCII or has a Content-Type, the charset unknown-8bit (RFC 1428).
func withTransferEncoding(e *entity, encoding string, ascii bool) []byte {
	var out []byte
	label := []byte("Content-Transfer-Encoding: " + encoding + "\r\n")
	if start, end := findField(e.raw, "Content-Transfer-Encoding"); start < end {
		out = append(append(out, e.raw[:start]...), label...)
		rest := e.raw[end:]
		for start, end = findField(rest, "Content-Transfer-Encoding"); start < end; start, end = findField(rest, "Content-Transfer-Encoding") {
			out = append(out, rest[:start]...)
			rest = rest[end:] // drop duplicates
		}
		out = append(out, rest...)
	} else {
		fields := bytes.TrimSuffix(bytes.TrimSuffix(e.raw, []byte("\n")), []byte("\r"))
		out = append(append(out, fields...), label...)
		out = append(out, e.raw[len(fields):]...)
	}
	if _, ok := fieldValue(e.raw, "MIME-Version"); ok || !e.top {
		return out
	}
	more := []byte("MIME-Version: 1.0\r\n")
	if _, ok := fieldValue(e.raw, "Content-Type"); !ok && !ascii {
		more = append(more, "Content-Type: text/plain; charset=unknown-8bit\r\n"...)
	}
	at := bytes.Index(out, label)
	return append(append(append([]byte{}, out[:at]...), more...), out[at:]...)
}

// writeFolded writes a header line, folding it at white space if it is too long (RFC 5322, section 2.2.3). If there
// is none, it inserts a space after a comma or semicolon or, like Postfix, at the limit. It modifies line.
func (r *convertingReader) writeFolded(line []byte) {
	for len(bytes.TrimRight(line, "\r\n")) > maxLineOctets {
		at := bytes.LastIndexAny(line[1:maxLineOctets], " \t") + 1
		insert := len(bytes.Trim(line[:at], " \t")) == 0
		if insert {
			at = splitPoint(line)
		}
		r.out.Write(line[:at])
		r.out.WriteString("\r\n")
		if insert {
			at--
			line[at] = ' '
		}
		line = line[at:]
	}
	r.out.Write(line)
}

// splitPoint returns the offset at which to split an overlong header line that cannot be folded. It is at least 2,
// so that the rest is shorter even with a space before it.
func splitPoint(line []byte) int {
	if at := bytes.LastIndexAny(line[:maxLineOctets], ",;"); at > 0 {
		return at + 1
	}
	at := maxLineOctets
	for at > maxLineOctets-utf8.UTFMax && !utf8.RuneStart(line[at]) {
		at--
	}
	return at
}

// visitBody writes a piece of a body with the current conversion applied.
func (r *convertingReader) visitBody(piece []byte, first, last bool) {
	if r.change == toFields {
		if r.pendingEOL {
			r.field = append(r.field, "\r\n"...)
		}
		if (first && (len(piece) == 0 || (piece[0] != ' ' && piece[0] != '\t'))) || len(r.field) > maxPartHeaderBytes {
			r.flushField()
		}
		r.field = append(r.field, piece...)
		r.pendingEOL = last
		return
	}
	if r.pendingEOL {
		r.writeLineEnd()
	}
	r.pendingEOL = last
	switch {
	case r.body != nil:
		_, _ = r.body.Write(piece)
	case r.change == wrapQuotedPrintable || r.change == wrapBase64:
		r.writeWrapped(piece)
	case r.change == breakLines:
		r.writeBroken(piece)
	default:
		r.out.Write(piece)
	}
}

// flushField writes the collected field in ASCII. It omits the final CRLF if that has not been collected yet.
func (r *convertingReader) flushField() {
	text := asciiStatusField(header.Field(r.field))
	if !bytes.HasSuffix(r.field, []byte("\n")) {
		text = strings.TrimSuffix(text, "\r\n")
	}
	r.out.WriteString(text)
	r.field = r.field[:0]
}

// writeLineEnd writes the pending CRLF, through the body encoder if there is one.
func (r *convertingReader) writeLineEnd() {
	r.pendingEOL = false
	r.column = 0
	if r.body != nil {
		_, _ = r.body.Write([]byte("\r\n"))
		return
	}
	r.out.WriteString("\r\n")
}

// writeWrapped writes already encoded content in lines of at most encodedLineLength octets. Soft line breaks in
// quoted-printable and line breaks in base64 do not change the decoded content.
func (r *convertingReader) writeWrapped(piece []byte) {
	quoted := r.change == wrapQuotedPrintable
	for _, b := range piece {
		// Do not break inside a three-octet =XX escape.
		if r.column >= encodedLineLength-1 || (quoted && (b == '=' || b >= 0x80) && r.column >= encodedLineLength-3) {
			if quoted {
				r.out.WriteByte('=')
			}
			r.out.WriteString("\r\n")
			r.column = 0
		}
		switch {
		case b < 0x80:
			r.out.WriteByte(b)
		case quoted:
			fmt.Fprintf(&r.out, "=%02X", b)
			r.column += 2
		default:
			r.out.WriteByte('?') // equally invalid in base64, but 7-bit
		}
		r.column++
	}
}

// writeBroken writes text, and continues it after CRLF and a space where a line would exceed maxLineOctets. It does not
// split a UTF-8 sequence.
func (r *convertingReader) writeBroken(piece []byte) {
	for _, b := range piece {
		size := 1
		if b >= 0xc0 {
			size = bits.LeadingZeros8(^b)
		}
		if r.column+size > maxLineOctets {
			r.out.WriteString("\r\n ")
			r.column = 1
		}
		r.out.WriteByte(b)
		r.column++
	}
}

// endBody finishes the current body and flushes its encoder.
func (r *convertingReader) endBody(delimited bool) {
	if r.change == toFields {
		r.flushField()
	}
	if r.pendingEOL && !delimited {
		r.writeLineEnd()
	}
	if r.body != nil {
		_ = r.body.Close()
		r.body = nil
		// Terminate the last base64 line; decoders ignore the CRLF.
		r.pendingEOL = r.pendingEOL || r.change == toBase64
	}
	if r.pendingEOL {
		r.out.WriteString("\r\n")
	}
	r.pendingEOL = false
}

// visitBetweenParts writes a delimiter, preamble or epilogue. Mail clients do not show this text, so outside signed
// parts it simply replaces 8-bit octets and breaks long lines as the plan requires.
func (r *convertingReader) visitBetweenParts(piece []byte, first, last, signed bool) {
	if first {
		r.column = 0
	}
	for _, b := range piece {
		if r.plan.want.SevenBit && b >= 0x80 && !signed {
			b = '?'
		}
		if r.plan.want.Lines && r.column == maxLineOctets && !signed {
			r.out.WriteString("\r\n")
			r.column = 0
		}
		r.out.WriteByte(b)
		r.column++
	}
	if last {
		r.out.WriteString("\r\n")
	}
}

// lineWrapper inserts CRLF after every encodedLineLength octets.
type lineWrapper struct {
	w      *bytes.Buffer
	column int
}

// Write implements io.Writer.
func (w *lineWrapper) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if w.column == encodedLineLength {
			w.w.WriteString("\r\n")
			w.column = 0
		}
		k := min(len(p), encodedLineLength-w.column)
		w.w.Write(p[:k])
		w.column += k
		p = p[k:]
	}
	return n, nil
}
