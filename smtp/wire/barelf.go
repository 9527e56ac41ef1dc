package wire

import (
	"bytes"
	"io"
)

// crlfNormalizer converts bare LF to CRLF for clients that are allowed to send it. The client's first line
// determines what ends the content:
//
//   - If it ended with LF, all lines are assumed to, and LF "." LF ends the content.
//   - If it ended with CRLF, only CRLF "." CRLF does. A lone dot next to a bare LF then comes from a message
//     written by a third party, who could use it to smuggle in another message. It is dot-stuffed and stays in
//     the content.
type crlfNormalizer struct {
	src     io.Reader
	pending []byte // normalized but not yet read

	firstLineSeen bool // the first line has ended
	strict        bool // it ended with CRLF
	cr            bool // the previous byte was CR
	bare          bool // the previous line ended with a bare LF
	atLineStart   bool // at the start of a line
	dot           bool // the line so far is a single dot
}

// Read implements io.Reader. It passes on the connection's errors, including EAGAIN.
func (cn *crlfNormalizer) Read(p []byte) (int, error) {
	if len(cn.pending) > 0 {
		return cn.readPending(p), nil
	}
	// Each byte expands to at most two, and one of them to three. Read into the end of p, so that the output
	// never overtakes the input.
	if k := (len(p) - 1) / 2; k > 0 {
		in := p[len(p)-k:]
		n, err := cn.src.Read(in)
		return len(cn.appendNormalized(p[:0], in[:n])), err
	}
	var in [1]byte
	n, err := cn.src.Read(in[:min(1, len(p))])
	cn.pending = cn.appendNormalized(nil, in[:n])
	n = cn.readPending(p)
	if len(cn.pending) > 0 {
		return n, nil // the connection returns its error again on the next read
	}
	return n, err
}

// readPending moves pending output to p and returns the number of bytes.
func (cn *crlfNormalizer) readPending(p []byte) int {
	n := copy(p, cn.pending)
	cn.pending = cn.pending[n:]
	return n
}

// appendNormalized appends in to out with its line endings normalized.
func (cn *crlfNormalizer) appendNormalized(out, in []byte) []byte {
	for len(in) > 0 {
		if cn.atLineStart && !cn.bare {
			// After a line that ended with CRLF, more such lines change neither the content nor the state.
			if n := crlfLinesLen(in); n > 0 {
				out = append(out, in[:n]...)
				in = in[n:]
				continue
			}
		}
		if cn.atLineStart || cn.dot || in[0] == '\n' {
			out = cn.appendByte(out, in[0])
			in = in[1:]
			continue
		}
		// Nothing changes from here to the next LF.
		n := bytes.IndexByte(in, '\n')
		if n < 0 {
			n = len(in)
		}
		cn.cr = in[n-1] == '\r' // before the append, which may overwrite it
		out = append(out, in[:n]...)
		in = in[n:]
	}
	return out
}

// crlfLinesLen returns the length of the lines at the start of p that end with CRLF.
func crlfLinesLen(p []byte) int {
	n := 0
	for {
		i := bytes.IndexByte(p[n:], '\n')
		if i < 1 || p[n+i-1] != '\r' {
			return n
		}
		n += i + 1
	}
}

// appendByte appends c to out, after the dot or CR that must precede it.
func (cn *crlfNormalizer) appendByte(out []byte, c byte) []byte {
	bare := c == '\n' && !cn.cr
	if c == '\n' && !cn.firstLineSeen {
		cn.firstLineSeen = true
		cn.strict = cn.cr
	}
	if cn.strict && cn.dot && (bare || (cn.bare && c == '\r')) {
		out = append(out, '.')
	}
	if bare {
		out = append(out, '\r')
	}
	cn.dot = cn.atLineStart && c == '.'
	cn.atLineStart = c == '\n'
	cn.cr = c == '\r'
	if cn.atLineStart {
		cn.bare = bare
	}
	return append(out, c)
}

// AllowBareLF allows the client to end lines with a bare LF. It must be called before Serve.
func (c *Conn) AllowBareLF() {
	c.allowBareLF = true
	c.in.src = &crlfNormalizer{src: c.in.src}
}
