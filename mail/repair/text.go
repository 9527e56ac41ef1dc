package repair

import "bytes"

// maxSpaces limits the spaces that replace one run of bare CRs.
const maxSpaces = 998

// textRepairer repairs text, which it receives in pieces of any size. As in Postfix, CRs before a line ending are
// dropped and any other CR becomes a space. Postfix relays NUL, but it is dropped here: a server that ignores it would
// take CRLF NUL "." CRLF for the end of the content.
type textRepairer struct {
	Options
	pendingCRs int  // CRs read and not yet written
	afterCR    bool // the previous byte was CR
	afterLF    bool // the previous byte was a bare LF, which a stuffed dot may follow
	pendingDot bool // the previous byte was such a dot, which has not been written
	midLine    bool // the output does not end with CRLF
}

// appendRepaired appends the repaired form of p to out. The repair drops NULs and stuffed dots and normalizes line
// endings. Its state carries over to the next call.
func (t *textRepairer) appendRepaired(out, p []byte) []byte {
	if len(p) == 0 {
		return out
	}
	if t.pendingCRs == 0 && !t.afterLF && !t.pendingDot && isWellFormed(p) {
		t.afterCR = false
		t.midLine = p[len(p)-1] != '\n'
		return append(out, p...)
	}
	onlyLF := bytes.IndexByte(p, '\r') < 0 && bytes.IndexByte(p, 0) < 0
	for len(p) > 0 {
		c := p[0]
		if t.pendingDot && (c == '\r' || c == '\n') { // a lone dot was not stuffed
			out = append(out, '.')
		}
		t.pendingDot = t.afterLF && c == '.'
		t.afterLF = t.StuffedAfterLF && c == '\n' && !t.afterCR
		t.afterCR = c == '\r'
		n := 1
		switch {
		case c == 0, t.pendingDot:
		case c == '\r':
			t.pendingCRs = min(t.pendingCRs+1, maxSpaces)
		case c == '\n':
			out = t.appendLineEnd(out)
		default:
			n = textLen(p, onlyLF)
			out = append(t.appendBareCRs(out), p[:n]...)
			t.midLine = true
		}
		p = p[n:]
	}
	return out
}

// appendBareCRs appends the replacement for the pending CRs, which text follows.
func (t *textRepairer) appendBareCRs(out []byte) []byte {
	if t.CREndsLine && t.pendingCRs > 0 {
		return t.appendLineEnd(out)
	}
	for ; t.pendingCRs > 0; t.pendingCRs-- {
		out = append(out, ' ')
	}
	return out
}

// appendLineEnd appends CRLF in place of the pending CRs.
func (t *textRepairer) appendLineEnd(out []byte) []byte {
	t.pendingCRs = 0
	t.midLine = false
	return append(out, "\r\n"...)
}

// appendEnd appends the final CRLF if it is missing.
func (t *textRepairer) appendEnd(out []byte) []byte {
	if t.midLine || t.pendingCRs > 0 {
		return t.appendLineEnd(out)
	}
	return out
}

// textLen returns the number of bytes before the first CR, LF or NUL. onlyLF is set if p has neither CR nor NUL.
func textLen(p []byte, onlyLF bool) int {
	var n int
	if onlyLF {
		n = bytes.IndexByte(p, '\n')
	} else {
		n = bytes.IndexAny(p, "\r\n\x00")
	}
	if n < 0 {
		return len(p)
	}
	return n
}

// isWellFormed reports whether p has no NUL, and CR and LF only as CRLF.
func isWellFormed(p []byte) bool {
	lines := 0
	for at := 0; ; lines++ {
		i := bytes.IndexByte(p[at:], '\n')
		if i < 0 {
			break
		}
		if i == 0 || p[at+i-1] != '\r' {
			return false
		}
		at += i + 1
	}
	return bytes.Count(p, []byte("\r")) == lines && bytes.IndexByte(p, 0) < 0
}
