package outgoing

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"quorumta/internal/textutil"
)

// maxLineOctets is the maximum length of a line of content, excluding CRLF (RFC 5321, section 4.5.3.1.6).
const maxLineOctets = 998

// ContentScan records which MIME parts of a message have 8-bit content or overlong lines.
type ContentScan struct {
	parts []partScan
	// size is the message size in octets.
	size int64
	// EightBit reports 8-bit content after the top-level header. LongLines reports a line longer than maxLineOctets
	// anywhere in the message.
	EightBit, LongLines bool
	// header reports 8-bit content in the top-level header. signed reports 8-bit content in a preamble or
	// epilogue inside a signed part.
	header, signed bool
	// complex is set if the MIME structure exceeds the walker's limits. EightBit then covers the top-level
	// header too.
	complex bool
}

// partScan holds the survey results for one MIME entity.
type partScan struct {
	media, encoding string
	leaf, signed    bool
	// nonMIME is set for a whole message without any MIME header field.
	nonMIME bool
	// eightBit reports 8-bit content in the body, and eightBitHeader in the header (unless that is the top-level
	// header). long and longHeader report overlong lines.
	eightBit, eightBitHeader, long, longHeader bool
	// octets is the body size. escaped counts the octets that quoted-printable expands to three.
	octets, escaped int64
}

// mimeFields are the header fields that show that a message uses MIME.
var mimeFields = []string{"MIME-Version", "Content-Type", "Content-Transfer-Encoding"}

// contentScanner is the visitor that builds a ContentScan.
type contentScanner struct {
	s    *ContentScan
	line int
}

// ScanContent reads a whole message from r and returns its ContentScan. It fails only if r does.
func ScanContent(r io.Reader) (*ContentScan, error) {
	s := &ContentScan{}
	count := &statsReader{r: r}
	w := newMIMEWalker(count, &contentScanner{s: s})
	for {
		err := w.step()
		if errors.Is(err, io.EOF) {
			s.size = count.n
			return s, nil
		}
		if errors.Is(err, errTooComplex) {
			// A message that needs no conversion may have any structure.
			_, err = io.Copy(io.Discard, count)
			s.complex = true
			s.EightBit = count.eightBit
			s.LongLines = count.long
			return s, err
		}
		if err != nil {
			return nil, err
		}
	}
}

// statsReader counts the bytes read through it and detects 8-bit content and overlong lines.
type statsReader struct {
	r              io.Reader
	n              int64
	eightBit, long bool
	line           int
}

// Read implements io.Reader.
func (r *statsReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	r.n += int64(n)
	r.eightBit = r.eightBit || !textutil.IsASCII(p[:n])
	for rest := p[:n]; !r.long; {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			r.line += len(rest)
			r.long = r.line > maxLineOctets+1
			break
		}
		r.long = r.line+i > maxLineOctets+1 // allow for the CR
		r.line = 0
		rest = rest[i+1:]
	}
	return n, err
}

// visitEntity adds a part to the scan, and records whether its header has 8-bit bytes or overlong lines.
func (s *contentScanner) visitEntity(e *entity) {
	p := partScan{media: e.media, encoding: e.encoding, leaf: e.leaf, signed: e.signed}
	// The first entity is the message itself.
	p.nonMIME = len(s.s.parts) == 0 && !slices.ContainsFunc(mimeFields, func(name string) bool {
		start, end := findField(e.raw, name)
		return start < end
	})
	for line := range bytes.Lines(e.raw) {
		p.longHeader = p.longHeader || len(bytes.TrimRight(line, "\r\n")) > maxLineOctets
	}
	s.s.header = s.s.header || (len(s.s.parts) == 0 && !textutil.IsASCII(e.raw))
	p.eightBitHeader = len(s.s.parts) > 0 && !textutil.IsASCII(e.raw)
	s.s.EightBit = s.s.EightBit || p.eightBitHeader
	s.s.LongLines = s.s.LongLines || p.longHeader
	s.s.parts = append(s.s.parts, p)
}

// visitBody adds a piece of a line to the statistics of the current part: its size, its 8-bit bytes, overlong lines,
// and the bytes that quoted-printable would escape. first is set at the start of a line.
func (s *contentScanner) visitBody(piece []byte, first, _ bool) {
	p := &s.s.parts[len(s.s.parts)-1]
	if first {
		s.line = 0
		// Count the line's CRLF.
		p.octets += 2
	}
	s.line += len(piece)
	p.octets += int64(len(piece))
	for _, c := range piece {
		p.eightBit = p.eightBit || c >= 0x80
		if c >= 0x7f || c == '=' || c < ' ' {
			p.escaped++
		}
	}
	p.long = p.long || s.line > maxLineOctets
	s.s.EightBit = s.s.EightBit || p.eightBit
	s.s.LongLines = s.s.LongLines || p.long
}

// visitBetweenParts checks a piece of a delimiter, preamble or epilogue.
func (s *contentScanner) visitBetweenParts(piece []byte, first, _, signed bool) {
	if first {
		s.line = 0
	}
	s.line += len(piece)
	has8Bit := bytes.ContainsFunc(piece, func(r rune) bool { return r >= 0x80 })
	long := s.line > maxLineOctets
	s.s.EightBit = s.s.EightBit || has8Bit
	s.s.LongLines = s.s.LongLines || long
	s.s.signed = s.s.signed || (signed && has8Bit)
}

func (s *contentScanner) endBody(bool) {}

// ConversionRequirements specifies the conversions that are required.
type ConversionRequirements struct {
	// SevenBit requires 7-bit content in bodies and part headers. Header requires it in the top-level header.
	SevenBit, Header bool
	// Lines requires breaking overlong lines, except in signed parts.
	Lines bool
	// KeepPlain makes Lines break the lines of a non-MIME message with CRLF and a space, as Postfix does, instead
	// of encoding the message. Its readers may be programs that do not decode MIME.
	KeepPlain bool
}

// Reasons why a message cannot be converted.
var (
	// errSignedPart means that a part that needs conversion is signed.
	errSignedPart = errors.New("a signed MIME part has 8-bit content, and converting it to 7-bit would break the signature")
	// errNotReencodable means that a part has 8-bit content, but its media type or transfer encoding does not allow
	// re-encoding.
	errNotReencodable = errors.New("a MIME part has 8-bit content, but its type or transfer encoding does not allow conversion to 7-bit")
)

// partConversion is the conversion applied to one MIME entity.
type partConversion uint8

const (
	unchanged partConversion = iota
	toQuotedPrintable
	toBase64
	// wrapQuotedPrintable and wrapBase64 rewrap a body that is already encoded, and escape or replace stray 8-bit
	// octets.
	wrapQuotedPrintable
	wrapBase64
	// toFields encodes a body that consists of header-like fields, one field at a time.
	toFields
	// breakLines inserts CRLF and a space into overlong lines.
	breakLines
)

// ConversionPlan lists the conversion for each part of a message.
type ConversionPlan struct {
	want    ConversionRequirements
	parts   []partScan
	changes []partConversion
	size    int64
}

// Plan returns the conversions needed to satisfy w, or nil if the message already does. It returns errSignedPart,
// errNotReencodable or errTooComplex if conversion is impossible.
func (s *ContentScan) Plan(w ConversionRequirements) (*ConversionPlan, error) {
	if !(w.SevenBit && s.EightBit) && !(w.Header && s.header) && !(w.Lines && s.LongLines) {
		return nil, nil
	}
	if s.complex {
		return nil, errTooComplex
	}
	if w.SevenBit && s.signed {
		return nil, errSignedPart
	}
	p := &ConversionPlan{want: w, parts: s.parts, changes: make([]partConversion, len(s.parts)), size: s.size}
	for i := range s.parts {
		part := &s.parts[i]
		has8Bit := w.SevenBit && part.eightBit
		long := w.Lines && part.long
		if part.signed {
			if has8Bit || (w.SevenBit && part.eightBitHeader) {
				return nil, errSignedPart
			}
			continue
		}
		if (!has8Bit && !long) || !part.leaf {
			continue
		}
		p.changes[i] = part.change()
		if p.changes[i] == unchanged && has8Bit {
			return nil, errNotReencodable
		}
		if w.KeepPlain && part.nonMIME && !has8Bit {
			p.changes[i] = breakLines
		}
		p.size += part.growth(p.changes[i])
	}
	return p, nil
}

// change returns the conversion that suits the part's media type and encoding, or unchanged if there is none.
func (p *partScan) change() partConversion {
	switch {
	case p.encoding == "base64":
		return wrapBase64
	case p.encoding == "quoted-printable":
		return wrapQuotedPrintable
	case strings.HasPrefix(p.encoding, "x-") || strings.Contains(p.encoding, "uue"):
		return unchanged
	case strings.HasPrefix(p.media, "text/") || strings.HasPrefix(p.media, "message/global"):
		return toQuotedPrintable // RFC 6532, section 3.7
	case strings.HasPrefix(p.media, "multipart/"):
		return unchanged
	case !strings.HasPrefix(p.media, "message/"):
		return toBase64
	}
	// Other message/* types must not be encoded (RFC 2046, section 5.2).
	switch strings.TrimPrefix(p.media, "message/") {
	case "delivery-status", "disposition-notification", "feedback-report", "tracking-status", "external-body":
		return toFields
	}
	return unchanged
}

// growth estimates how many octets c adds to the part.
func (p *partScan) growth(c partConversion) int64 {
	// Line breaks add about a twentieth (a twenty-eighth for base64), and 100 octets allow for new header fields. In
	// quoted-printable, each escaped octet grows by two.
	switch c {
	case unchanged:
		return 0
	case wrapBase64, breakLines:
		return p.octets / 20
	case toBase64:
		return p.octets/3*4 + p.octets/28 - p.octets + 100
	}
	return 2*p.escaped + (p.octets+2*p.escaped)/20 + 100
}

// Size returns a generous estimate of the converted message's size, for the SIZE parameter of MAIL (RFC 1870,
// section 5).
func (p *ConversionPlan) Size() int64 { return p.size }
