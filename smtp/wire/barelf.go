package wire

import "bytes"

// lineEndings says how a client ends its lines. If it may send a bare LF, its first line determines what ends content.
type lineEndings uint8

const (
	// onlyCRLF means that a bare LF is an error.
	onlyCRLF lineEndings = iota
	// undecided means that a bare LF is allowed, and that no line has been read.
	undecided
	// mostlyCRLF means that the first line ended with CRLF. Only CRLF "." CRLF ends the content. A lone dot next to a
	// bare LF comes from a message written by a third party, who could use it to smuggle in another message, so it
	// stays in the content.
	mostlyCRLF
	// mostlyLF means that the first line ended with a bare LF. All lines are assumed to, and LF "." LF ends the content.
	mostlyLF
)

// AllowBareLF allows the client to end lines with a bare LF, and implies RepairContent. It must be called before Serve.
func (c *Conn) AllowBareLF() {
	c.in.endings = undecided
	c.RepairContent()
}

// allowsBareLF reports whether AllowBareLF has been called.
func (c *Conn) allowsBareLF() bool { return c.in.endings != onlyCRLF }

// cutLineEnding returns a command line without its line ending, or errBareLF. If bare LFs are allowed, the first line
// decides which ending the client is expected to use.
func (r *reader) cutLineEnding(line []byte) ([]byte, error) {
	line, crlf := bytes.CutSuffix(line[:len(line)-1], []byte("\r"))
	switch {
	case r.endings == onlyCRLF && !crlf:
		return nil, errBareLF
	case r.endings == undecided && crlf:
		r.endings = mostlyCRLF
	case r.endings == undecided:
		r.endings = mostlyLF
	}
	return line, nil
}

// scanToDot replaces the validation of lines if they may end with a bare LF. It consumes p up to the first line that
// starts with a dot, and returns the number of bytes.
func (v *contentValidator) scanToDot(p []byte) int {
	for at := 1; at < len(p); at++ {
		i := bytes.IndexByte(p[at:], '.')
		if i < 0 {
			break
		}
		at += i
		if p[at-1] == '\n' {
			p = p[:at]
		}
	}
	v.checkSizeAndNUL(p)
	last := len(p) - 1
	switch {
	case p[last] != '\n':
		v.lineStart = midLine
	case bytes.HasSuffix(p, []byte("\r\n")), last == 0 && v.afterCR:
		v.lineStart = afterCRLF
	default:
		v.lineStart = afterLF
	}
	v.afterCR = p[last] == '\r'
	return len(p)
}
