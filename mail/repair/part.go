package repair

import (
	"bytes"
	"cmp"
	"encoding/base64"
)

// maxBufferedBytes is how much of a body is held back until it is known whether it must be encoded.
const maxBufferedBytes = 256 << 10

// contentKind says which repairs would damage a body.
type contentKind uint8

const (
	// plainText is text, which every repair may change.
	plainText contentKind = iota
	// textUnlessNUL consists of lines, unless it has a NUL.
	textUnlessNUL
	// binaryData is data, in which every byte counts.
	binaryData
)

// isDamagedBy reports whether repairing p, which does not end inside a CRLF, would damage the body.
func (f contentKind) isDamagedBy(p []byte) bool {
	return (f == binaryData && !isWellFormed(p)) || (f == textUnlessNUL && bytes.IndexByte(p, 0) >= 0)
}

// bodyMode is what happens to the next bytes of a body.
type bodyMode uint8

const (
	// sampling and buffering keep them, and the header, until one of the others is chosen.
	sampling bodyMode = iota
	buffering
	repairing
	encoding
)

// part is the body that is being read.
type part struct {
	entity
	kind contentKind
	mode bodyMode
	// topOfMessage is set if its header is that of a message, and encodingIsFixed if its transfer encoding cannot be
	// changed.
	topOfMessage, encodingIsFixed bool
	// wideCharset is the UTF-16 or UTF-32 charset that it has, or "".
	wideCharset string
	// checkedBytes is the number of buffered bytes that a repair would not damage.
	checkedBytes int
	// lastFourBytes holds the last four bytes that were encoded.
	lastFourBytes uint32
}

// beginLeaf starts a body that has no parts. It chooses from the header whether the body is text or data that a repair
// could damage.
func (r *Reader) beginLeaf(e entity) {
	p := part{entity: e, topOfMessage: r.topOfMessage, encodingIsFixed: r.signed || e.isEncoded()}
	if e.hasWideCharset() {
		p.wideCharset = e.charset
	}
	isData := p.wideCharset != "" || !e.isText()
	switch {
	case e.isEncoded():
		p.mode = buffering
		if isData && e.encoding == "quoted-printable" {
			p.kind = textUnlessNUL
		}
	case p.wideCharset != "", isData && (!r.signed || e.encoding == "binary"):
		p.kind = binaryData
	case isData, e.encoding == "binary": // a signature covers lines that end with CRLF
		p.kind = textUnlessNUL
	}
	r.part = p
}

// beginText starts text that has no transfer encoding of its own, such as a preamble.
func (r *Reader) beginText(f contentKind) {
	r.flushHeader()
	r.part = part{mode: repairing, kind: f}
}

// writeBody processes the next bytes of the body.
func (r *Reader) writeBody(p []byte) error {
	switch r.part.mode {
	case repairing:
		if r.part.kind.isDamagedBy(p) {
			return ErrBinary
		}
		r.out = r.text.appendRepaired(r.out, p)
		return nil
	case encoding:
		r.bufferedBody = append(r.bufferedBody, p...)
		return r.encodeBuffered(p)
	}
	r.bufferedBody = append(r.bufferedBody, p...)
	if len(r.bufferedBody) < sampleSize {
		return nil
	}
	return r.chooseBodyMode(false)
}

// endBody completes the body. atEnd is set if the content ends with it.
func (r *Reader) endBody(atEnd bool) error {
	p := &r.part
	if p.mode == sampling || p.mode == buffering {
		p.sample(r.bufferedBody)
		// The repair would append a missing line ending.
		if atEnd && p.kind == binaryData && !p.encodingIsFixed && len(r.bufferedBody) > 0 && !bytes.HasSuffix(r.bufferedBody, []byte(crlf)) {
			if err := r.beginEncoding(); err != nil {
				return err
			}
		} else if err := r.chooseBodyMode(true); err != nil {
			return err
		}
	}
	if p.mode != encoding {
		return nil
	}
	if atEnd && p.wideCharset != "" { // SMTP needs this line ending, and in such text it is none
		r.bufferedBody = bytes.TrimSuffix(r.bufferedBody, []byte(crlf))
	}
	r.out = appendBase64(r.out, r.bufferedBody)
	r.bufferedBody = r.bufferedBody[:0]
	r.text = textRepairer{Options: r.text.Options, midLine: true}
	return nil
}

// sample examines the start of a body that is declared as text or not at all. It marks the part as binary if that is in
// a wide charset or looks binary. Only the first call has an effect.
func (p *part) sample(body []byte) {
	if p.mode != sampling {
		return
	}
	p.mode = buffering
	body = body[:min(len(body), sampleSize)]
	p.wideCharset = cmp.Or(p.wideCharset, detectWideCharset(body))
	if p.wideCharset != "" || looksBinary(body) {
		p.kind = binaryData
	}
}

// chooseBodyMode decides whether the buffered body is repaired as text or encoded as base64, and starts doing so. It
// keeps buffering if later bytes must decide; complete is set if there are none. It returns ErrBinary if a repair would
// damage a body whose encoding cannot be changed.
func (r *Reader) chooseBodyMode(complete bool) error {
	p := &r.part
	p.sample(r.bufferedBody)
	damaged := p.kind.isDamagedBy(r.bufferedBody[p.checkedBytes:])
	p.checkedBytes = len(r.bufferedBody)
	tooLarge := len(r.bufferedBody) > maxBufferedBytes
	switch {
	case damaged && p.encodingIsFixed:
		return ErrBinary
	case damaged, tooLarge && p.kind == binaryData && !p.encodingIsFixed:
		return r.beginEncoding()
	case complete, tooLarge, p.encodingIsFixed, p.kind == plainText:
		p.mode = repairing
		r.flushHeader()
		r.out = r.text.appendRepaired(r.out, r.bufferedBody)
		r.bufferedBody = r.bufferedBody[:0]
	}
	return nil
}

// beginEncoding switches the current part to base64. It writes the part's buffered header to r.out with the new
// transfer encoding and any MIME fields that this requires, and then starts to encode the buffered body.
func (r *Reader) beginEncoding() error {
	p := &r.part
	p.mode = encoding
	for field := range fields(r.head) {
		if !hasName(field, "Content-Transfer-Encoding") {
			r.out = append(r.out, field...)
		}
	}
	if p.topOfMessage && !p.hasVersion {
		r.out = append(r.out, "MIME-Version: 1.0\r\n"...)
	}
	if p.mediaType == "" && p.wideCharset != "" {
		r.out = append(r.out, "Content-Type: text/plain; charset="+p.wideCharset+"\r\n"...)
	}
	r.out = append(r.out, "Content-Transfer-Encoding: base64\r\n\r\n"...)
	r.head = r.head[:0]
	r.hasEmptyLine = false
	// The header ended with a bare LF, which encodeBuffered must see to detect a stuffed dot at the start of the body.
	if r.text.afterLF {
		p.lastFourBytes = '\n'
	}
	return r.encodeBuffered(r.bufferedBody)
}

// base64LineBytes is the number of bytes in a base64 line of 76 characters (RFC 2045, section 6.8).
const base64LineBytes = 57

// encodeBuffered writes the buffered body to r.out as whole base64 lines. It keeps the last bytes, because endBody may
// have to remove a final CRLF. added is the part of the buffer that is new since the last call.
func (r *Reader) encodeBuffered(added []byte) error {
	if r.text.StuffedAfterLF {
		const lfAndDots = '\n'<<16 | '.'<<8 | '.'
		for _, c := range added {
			r.part.lastFourBytes = r.part.lastFourBytes<<8 | uint32(c)
			if r.part.lastFourBytes&0xffffff == lfAndDots && r.part.lastFourBytes>>24 != '\r' {
				return ErrBinary // clients differ on whether this is a stuffed dot
			}
		}
	}
	n := max(len(r.bufferedBody)-len(crlf)-1, 0) / base64LineBytes * base64LineBytes
	if n > 0 {
		r.out = append(appendBase64(r.out, r.bufferedBody[:n]), crlf...)
		r.bufferedBody = append(r.bufferedBody[:0], r.bufferedBody[n:]...)
	}
	return nil
}

// appendBase64 appends data as lines of base64, without the last line ending.
func appendBase64(out, data []byte) []byte {
	for len(data) > base64LineBytes {
		out = append(base64.StdEncoding.AppendEncode(out, data[:base64LineBytes]), crlf...)
		data = data[base64LineBytes:]
	}
	return base64.StdEncoding.AppendEncode(out, data)
}
