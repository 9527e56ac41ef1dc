package convert

import (
	"bytes"
	"errors"
	"io"
	"strings"
)

// MaxLine is the longest line of content, without its end (RFC 5321, section
// 4.5.3.1.6).
const MaxLine = 998

// Survey is what the parts of a message have.
type Survey struct {
	parts []part
	// size is the message's, in octets.
	size int64
	// EightBit and LongLines say whether the message has octets above 127 behind its
	// header, and lines that are too long anywhere.
	EightBit, LongLines bool
	// header: so has the message's own header; sealed: so has what stands around parts
	// within something that is signed.
	header, sealed bool
	// complex: its structure is beyond what is looked at, and EightBit is also about
	// the header.
	complex bool
}

// part is an entity and what was found in it.
type part struct {
	media, encoding string
	leaf, sealed    bool
	// eight: its body has octets above 127; eightHeader: so has the header of one
	// that is not the message itself; long and longHeader: lines that are too long.
	eight, eightHeader, long, longHeader bool
	// octets are the body's, odd those that quoted-printable makes three of.
	octets, odd int64
}

// surveyor makes a Survey.
type surveyor struct {
	s    *Survey
	line int
}

// Look reads a message to its end. The error is the reader's.
func Look(r io.Reader) (*Survey, error) {
	s := &Survey{}
	count := &counter{r: r}
	w := newWalker(count, &surveyor{s: s})
	for {
		err := w.step()
		if errors.Is(err, io.EOF) {
			s.size = count.n
			return s, nil
		}
		if errors.Is(err, ErrTooComplex) {
			// What needs no conversion may have any structure.
			_, err = io.Copy(io.Discard, count)
			s.complex, s.EightBit, s.LongLines = true, count.eight, count.long
			return s, err
		}
		if err != nil {
			return nil, err
		}
	}
}

// counter notes what passes by.
type counter struct {
	r           io.Reader
	n           int64
	eight, long bool
	line        int
}

// Read implements io.Reader.
func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	c.eight = c.eight || eightBit(p[:n])
	for rest := p[:n]; !c.long; {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			c.line += len(rest)
			c.long = c.line > MaxLine+1
			break
		}
		c.long = c.line+i > MaxLine+1 // with its CR
		c.line, rest = 0, rest[i+1:]
	}
	return n, err
}

func (v *surveyor) entity(e *entity) {
	p := part{media: e.media, encoding: e.encoding, leaf: e.leaf, sealed: e.sealed}
	for line := range bytes.Lines(e.raw) {
		p.longHeader = p.longHeader || len(bytes.TrimRight(line, "\r\n")) > MaxLine
	}
	v.s.header = v.s.header || len(v.s.parts) == 0 && eightBit(e.raw)
	p.eightHeader = len(v.s.parts) > 0 && eightBit(e.raw)
	v.s.EightBit = v.s.EightBit || p.eightHeader
	v.s.LongLines = v.s.LongLines || p.longHeader
	v.s.parts = append(v.s.parts, p)
}

func (v *surveyor) text(piece []byte, first, _ bool) {
	p := &v.s.parts[len(v.s.parts)-1]
	if first {
		v.line = 0
		p.octets += 2
	}
	v.line += len(piece)
	p.octets += int64(len(piece))
	for _, c := range piece {
		p.eight = p.eight || c >= 0x80
		if c >= 0x7f || c == '=' || c < ' ' {
			p.odd++
		}
	}
	p.long = p.long || v.line > MaxLine
	v.s.EightBit = v.s.EightBit || p.eight
	v.s.LongLines = v.s.LongLines || p.long
}

func (v *surveyor) around(piece []byte, first, _, sealed bool) {
	if first {
		v.line = 0
	}
	v.line += len(piece)
	eight := bytes.ContainsFunc(piece, func(r rune) bool { return r >= 0x80 })
	long := v.line > MaxLine
	v.s.EightBit = v.s.EightBit || eight
	v.s.LongLines = v.s.LongLines || long
	v.s.sealed = v.s.sealed || sealed && eight
}

func (v *surveyor) end(bool) {}

// Want is what a server does not take, or what is to be repaired.
type Want struct {
	// SevenBit: no octets above 127 in bodies. Header: none in the message's own header.
	SevenBit, Header bool
	// Lines: none that is too long, but where it is signed.
	Lines bool
}

// Why a message stays as it is.
var (
	// ErrSealed: what would have to be changed is signed.
	ErrSealed = errors.New("the MIME part that needs conversion to 7-bit is signed, and converting it would break the signature")
	// ErrFixed: a part has octets above 127, and a type or an encoding for which there is no
	// other form.
	ErrFixed = errors.New("a part has 8-bit content that cannot be encoded")
)

// change is what is done to an entity.
type change uint8

const (
	asItIs change = iota
	toQuoted
	toBase64
	// wrapQuoted and wrapBase64 break the lines of what is encoded already, and encode octets
	// that it should not have.
	wrapQuoted
	wrapBase64
	// toFields encodes the fields of which a body consists, one by one.
	toFields
)

// Plan is what is done to each part of a message.
type Plan struct {
	want    Want
	changes []change
	size    int64
}

// Plan says what is to be done; nil where there is nothing. The error says why
// it cannot be done.
func (s *Survey) Plan(w Want) (*Plan, error) {
	if !(w.SevenBit && s.EightBit) && !(w.Header && s.header) && !(w.Lines && s.LongLines) {
		return nil, nil
	}
	if s.complex {
		return nil, ErrTooComplex
	}
	if w.SevenBit && s.sealed {
		return nil, ErrSealed
	}
	p := &Plan{want: w, changes: make([]change, len(s.parts)), size: s.size}
	for i := range s.parts {
		x := &s.parts[i]
		eight, long := w.SevenBit && x.eight, w.Lines && x.long
		if x.sealed {
			if eight || w.SevenBit && x.eightHeader {
				return nil, ErrSealed
			}
			continue
		}
		if !eight && !long || !x.leaf {
			continue
		}
		if p.changes[i] = x.change(); p.changes[i] == asItIs && eight {
			return nil, ErrFixed
		}
		p.size += x.grown(p.changes[i])
	}
	return p, nil
}

// change is how a body is made fit; asItIs where that cannot be done.
func (x *part) change() change {
	switch {
	case x.encoding == "base64":
		return wrapBase64
	case x.encoding == "quoted-printable":
		return wrapQuoted
	case strings.HasPrefix(x.encoding, "x-") || strings.Contains(x.encoding, "uue"):
		return asItIs
	case strings.HasPrefix(x.media, "text/") || strings.HasPrefix(x.media, "message/global"):
		return toQuoted // RFC 6532, section 3.7
	case strings.HasPrefix(x.media, "multipart/"):
		return asItIs
	case !strings.HasPrefix(x.media, "message/"):
		return toBase64
	}
	// No program decodes other messages (RFC 2046, section 5.2).
	switch strings.TrimPrefix(x.media, "message/") {
	case "delivery-status", "disposition-notification", "feedback-report", "tracking-status", "external-body":
		return toFields
	}
	return asItIs
}

// grown is about how many octets a change adds.
func (x *part) grown(c change) int64 {
	switch c {
	case asItIs:
		return 0
	case wrapBase64:
		return x.octets / 20
	case toBase64:
		return x.octets/3*4 + x.octets/28 - x.octets + 100
	}
	return 2*x.odd + (x.octets+2*x.odd)/20 + 100
}

// Size is about how long the converted message is, rather more than less, as
// MAIL announces it (RFC 1870, section 5).
func (p *Plan) Size() int64 { return p.size }
