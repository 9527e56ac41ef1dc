package dkim

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"strings"

	"quorumta/mail/header"
)

// Canonicalization is the name of a canonicalization algorithm.
type Canonicalization string

// The canonicalization algorithms of RFC 6376, section 3.4.
const (
	Simple  Canonicalization = "simple"
	Relaxed Canonicalization = "relaxed"
)

// CanonPair holds the canonicalizations of the header and the body.
type CanonPair struct{ Header, Body Canonicalization }

// ParseCanonPair parses the value of a c= tag (RFC 6376, section 3.5). An omitted algorithm defaults to simple.
func ParseCanonPair(s string) (CanonPair, bool) {
	h, b, _ := strings.Cut(s, "/")
	p := CanonPair{Canonicalization(h), Canonicalization(b)}
	if h == "" {
		p.Header = Simple
	}
	if b == "" {
		p.Body = Simple
	}
	return p, p.Header.valid() && p.Body.valid()
}

// String formats p as the value of a c= tag.
func (p CanonPair) String() string { return string(p.Header) + "/" + string(p.Body) }

func (f Canonicalization) valid() bool { return f == Simple || f == Relaxed }

// CanonicalizeField returns the canonical form of a header field, including its CRLF (sections 3.4.1, 3.4.2).
func (f Canonicalization) CanonicalizeField(field header.Field) string {
	if f == Simple {
		return string(field)
	}
	name, value, _ := strings.Cut(string(field), ":")
	var b strings.Builder
	b.Grow(len(field))
	b.WriteString(strings.ToLower(strings.TrimRight(name, " \t")))
	b.WriteByte(':')
	whitespace := false
	start := b.Len()
	for i := range len(value) {
		switch c := value[i]; c {
		case ' ', '\t':
			whitespace = true
		case '\r', '\n': // unfold; the whitespace that follows still counts
		default:
			if whitespace && b.Len() > start {
				b.WriteByte(' ')
			}
			whitespace = false
			b.WriteByte(c)
		}
	}
	b.WriteString("\r\n")
	return b.String()
}

// BodyHasher computes the SHA-256 hash of a canonicalized body that is written in chunks of any size.
type BodyHasher struct {
	form Canonicalization
	sum  hash.Hash
	out  []byte
	// pendingCRLFs, white and cr track line endings, whitespace and a CR that have not been hashed yet,
	// because they may turn out to end the body or the line.
	pendingCRLFs   int
	whitespace, cr bool
	// nonEmpty is set once any octet has been hashed.
	nonEmpty bool
}

// hashBufferSize is the size of the buffer in front of the hash.
const hashBufferSize = 4 << 10

// NewBodyHasher returns a body hasher for the canonicalization f.
func NewBodyHasher(f Canonicalization) *BodyHasher {
	return &BodyHasher{form: f, sum: sha256.New(), out: make([]byte, 0, hashBufferSize)}
}

// Write canonicalizes and hashes the next chunk of the body. It never fails.
func (b *BodyHasher) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		switch c := p[0]; {
		case c == '\r':
			if b.cr {
				b.writeText([]byte("\r")) // a bare CR is ordinary text
			}
			b.cr = true
			p = p[1:]
		case c == '\n' && b.cr:
			b.cr = false
			b.whitespace = false
			b.pendingCRLFs++
			p = p[1:]
		case (c == ' ' || c == '\t') && b.form == Relaxed:
			b.flushBareCR()
			b.whitespace = true
			p = p[1:]
		default:
			b.flushBareCR()
			k := b.literalPrefixLen(p)
			b.writeText(p[:k])
			p = p[k:]
		}
	}
	return n, nil
}

// flushBareCR hashes a pending CR, which is not followed by LF, as ordinary text.
func (b *BodyHasher) flushBareCR() {
	if b.cr {
		b.cr = false
		b.writeText([]byte("\r"))
	}
}

// literalPrefixLen returns how many leading octets of p, at least one, can be hashed unchanged.
func (b *BodyHasher) literalPrefixLen(p []byte) int {
	if b.form == Simple {
		if i := bytes.IndexByte(p, '\r'); i > 0 {
			return i
		}
		return len(p)
	}
	// In relaxed form, only a single space before a visible character stays unchanged.
	for i := 1; i < len(p); i++ {
		c := p[i]
		if c > ' ' {
			continue
		}
		switch {
		case c == '\r' || c == '\t':
			return i
		case c == ' ' && (i+1 == len(p) || p[i+1] <= ' '):
			return i
		}
	}
	return len(p)
}

// writeText hashes the pending line endings and whitespace, then p.
func (b *BodyHasher) writeText(p []byte) {
	for ; b.pendingCRLFs > 0; b.pendingCRLFs-- {
		b.writeBuffered([]byte("\r\n"))
	}
	if b.whitespace {
		b.whitespace = false
		b.writeBuffered([]byte(" "))
	}
	b.writeBuffered(p)
}

// writeBuffered passes p to the hash through the output buffer.
func (b *BodyHasher) writeBuffered(p []byte) {
	if len(p) > 0 {
		b.nonEmpty = true
	}
	if len(b.out)+len(p) > hashBufferSize {
		b.sum.Write(b.out)
		b.out = b.out[:0]
		if len(p) > hashBufferSize {
			b.sum.Write(p)
			return
		}
	}
	b.out = append(b.out, p...)
}

// Sum ends the body and returns its hash. Trailing empty lines are ignored and the last line is terminated
// with CRLF. An empty body hashes as CRLF in simple form and as nothing in relaxed form (sections 3.4.3,
// 3.4.4).
func (b *BodyHasher) Sum() []byte {
	b.flushBareCR()
	b.pendingCRLFs = 0
	b.whitespace = false
	if b.nonEmpty || b.form == Simple {
		b.writeBuffered([]byte("\r\n"))
	}
	b.sum.Write(b.out)
	b.out = b.out[:0]
	return b.sum.Sum(nil)
}
