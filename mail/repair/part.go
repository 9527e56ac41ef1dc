package repair

import (
	"bytes"
	"cmp"
	"encoding/base64"
)

// maxHeld is how much of a body is held back until it is known whether it must be encoded.
const maxHeld = 256 << 10

// fragility says which repairs would damage a body.
type fragility uint8

const (
	// robust is text, which every repair may change.
	robust fragility = iota
	// fragileNUL consists of lines, unless it has a NUL.
	fragileNUL
	// fragile is data, in which every byte counts.
	fragile
)

// isDamagedBy reports whether repairing p, which does not end inside a CRLF, would damage the body.
func (f fragility) isDamagedBy(p []byte) bool {
	return (f == fragile && !isWellFormed(p)) || (f == fragileNUL && bytes.IndexByte(p, 0) >= 0)
}

// treatment is what happens to the next bytes of a body.
type treatment uint8

const (
	// sampling and holding keep them, and the header, until one of the others is chosen.
	sampling treatment = iota
	holding
	repairing
	encoding
)

// part is the body that is being read.
type part struct {
	entity
	fragility fragility
	treatment treatment
	// topOfMessage is set if its header is that of a message, and fixed if its transfer encoding cannot be changed.
	topOfMessage, fixed bool
	// wideCharset is the UTF-16 or UTF-32 charset that it has, or "".
	wideCharset string
	// checked is the number of held bytes that a repair would not damage.
	checked int
	// recent holds the last four bytes that were encoded.
	recent uint32
}

// beginLeaf starts a body that has no parts.
func (r *Reader) beginLeaf(e entity) {
	p := part{entity: e, topOfMessage: r.topOfMessage, fixed: r.signed || e.isEncoded()}
	if e.hasWideCharset() {
		p.wideCharset = e.charset
	}
	isData := p.wideCharset != "" || !e.isText()
	switch {
	case e.isEncoded():
		p.treatment = holding
		if isData && e.encoding == "quoted-printable" {
			p.fragility = fragileNUL
		}
	case p.wideCharset != "", isData && (!r.signed || e.encoding == "binary"):
		p.fragility = fragile
	case isData, e.encoding == "binary": // a signature covers lines that end with CRLF
		p.fragility = fragileNUL
	}
	r.part = p
}

// beginText starts text that has no transfer encoding of its own, such as a preamble.
func (r *Reader) beginText(f fragility) {
	r.flushHeader()
	r.part = part{treatment: repairing, fragility: f}
}

// writeBody processes the next bytes of the body.
func (r *Reader) writeBody(p []byte) error {
	switch r.part.treatment {
	case repairing:
		if r.part.fragility.isDamagedBy(p) {
			return ErrBinary
		}
		r.out = r.text.appendRepaired(r.out, p)
		return nil
	case encoding:
		r.held = append(r.held, p...)
		return r.encodeHeld(p)
	}
	r.held = append(r.held, p...)
	if len(r.held) < sampleSize {
		return nil
	}
	return r.chooseTreatment(false)
}

// endBody completes the body. atEnd is set if the content ends with it.
func (r *Reader) endBody(atEnd bool) error {
	p := &r.part
	if p.treatment == sampling || p.treatment == holding {
		p.sample(r.held)
		// The repair would append a missing line ending.
		if atEnd && p.fragility == fragile && !p.fixed && len(r.held) > 0 && !bytes.HasSuffix(r.held, []byte(crlf)) {
			if err := r.beginEncoding(); err != nil {
				return err
			}
		} else if err := r.chooseTreatment(true); err != nil {
			return err
		}
	}
	if p.treatment != encoding {
		return nil
	}
	if atEnd && p.wideCharset != "" { // SMTP needs this line ending, and in such text it is none
		r.held = bytes.TrimSuffix(r.held, []byte(crlf))
	}
	r.out = appendBase64(r.out, r.held)
	r.held = r.held[:0]
	r.text = textRepairer{Options: r.text.Options, midLine: true}
	return nil
}

// sample examines the start of the body once, for data that is declared as text or not at all.
func (p *part) sample(body []byte) {
	if p.treatment != sampling {
		return
	}
	p.treatment = holding
	body = body[:min(len(body), sampleSize)]
	p.wideCharset = cmp.Or(p.wideCharset, detectWideCharset(body))
	if p.wideCharset != "" || looksBinary(body) {
		p.fragility = fragile
	}
}

// chooseTreatment starts to repair or to encode the held bytes, unless later ones must decide.
func (r *Reader) chooseTreatment(complete bool) error {
	p := &r.part
	p.sample(r.held)
	damaged := p.fragility.isDamagedBy(r.held[p.checked:])
	p.checked = len(r.held)
	tooLarge := len(r.held) > maxHeld
	switch {
	case damaged && p.fixed:
		return ErrBinary
	case damaged, tooLarge && p.fragility == fragile && !p.fixed:
		return r.beginEncoding()
	case complete, tooLarge, p.fixed, p.fragility == robust:
		p.treatment = repairing
		r.flushHeader()
		r.out = r.text.appendRepaired(r.out, r.held)
		r.held = r.held[:0]
	}
	return nil
}

// beginEncoding writes the header with base64 as its transfer encoding, and encodes the held bytes.
func (r *Reader) beginEncoding() error {
	p := &r.part
	p.treatment = encoding
	for field := range fields(r.head) {
		if !hasName(field, "Content-Transfer-Encoding") {
			r.out = append(r.out, field...)
		}
	}
	if p.topOfMessage && !p.hasVersion {
		r.out = append(r.out, "MIME-Version: 1.0\r\n"...)
	}
	if p.media == "" && p.wideCharset != "" {
		r.out = append(r.out, "Content-Type: text/plain; charset="+p.wideCharset+"\r\n"...)
	}
	r.out = append(r.out, "Content-Transfer-Encoding: base64\r\n\r\n"...)
	r.head = r.head[:0]
	r.hasEmptyLine = false
	if r.text.afterLF {
		p.recent = '\n'
	}
	return r.encodeHeld(r.held)
}

// lineBytes is the number of bytes in a base64 line of 76 characters (RFC 2045, section 6.8).
const lineBytes = 57

// encodeHeld encodes the held bytes, of which added are new, except for those that endBody may need.
func (r *Reader) encodeHeld(added []byte) error {
	if r.text.StuffedAfterLF {
		const lfAndDots = '\n'<<16 | '.'<<8 | '.'
		for _, c := range added {
			r.part.recent = r.part.recent<<8 | uint32(c)
			if r.part.recent&0xffffff == lfAndDots && r.part.recent>>24 != '\r' {
				return ErrBinary // clients differ on whether this is a stuffed dot
			}
		}
	}
	n := max(len(r.held)-len(crlf)-1, 0) / lineBytes * lineBytes
	if n > 0 {
		r.out = append(appendBase64(r.out, r.held[:n]), crlf...)
		r.held = append(r.held[:0], r.held[n:]...)
	}
	return nil
}

// appendBase64 appends data as lines of base64, without the last line ending.
func appendBase64(out, data []byte) []byte {
	for len(data) > lineBytes {
		out = append(base64.StdEncoding.AppendEncode(out, data[:lineBytes]), crlf...)
		data = data[lineBytes:]
	}
	return base64.StdEncoding.AppendEncode(out, data)
}
