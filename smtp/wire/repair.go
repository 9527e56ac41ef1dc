package wire

import (
	"bytes"
	"io"
	"math"
)

// maxSpaces limits the spaces that replace one run of bare CRs, and thus the memory of a contentRepairer.
const maxSpaces = 998

// contentRepairer removes bare CR and NUL from content. As in Postfix, CRs before a CRLF are dropped and any other
// CR becomes a space. Postfix relays NUL, but it is dropped here: a server that ignores it would take
// CRLF NUL "." CRLF for the end of the content.
//
// It runs after the end of the content has been determined, so a repair cannot end the content early. A lone dot
// that results from one is ordinary text, and is dot-stuffed on delivery.
type contentRepairer struct {
	src io.Reader // has no bare LF, and ends with CRLF
	crs int       // CRs read and not yet written
	out bytes.Buffer
	err error
}

// RepairContent makes the connection accept bare CR and NUL in content, and remove them. It also lifts MaxLine,
// because scripts send whole attachments on one line. It must be called before Serve.
func (c *Conn) RepairContent() { c.repairs = true }

// contentForSession returns the content that the session reads. v is the validator of content.
func (c *Conn) contentForSession(content io.Reader, v *contentValidator) io.Reader {
	if !c.repairs {
		return content
	}
	v.repaired = true
	v.line = math.MaxInt
	return &contentRepairer{src: content}
}

// Read implements io.Reader.
func (r *contentRepairer) Read(p []byte) (int, error) {
	for r.out.Len() == 0 {
		if r.err != nil || len(p) == 0 {
			return 0, r.err
		}
		n, err := r.src.Read(p)
		if r.crs == 0 && needsNoRepair(p[:n]) {
			return n, err
		}
		r.err = err
		r.repair(p[:n])
	}
	return r.out.Read(p)
}

// needsNoRepair reports whether p has no NUL and every CR in it is followed by LF. All LFs follow a CR.
func needsNoRepair(p []byte) bool {
	return bytes.IndexByte(p, 0) < 0 && bytes.Count(p, []byte("\r")) == bytes.Count(p, []byte("\n"))
}

// repair appends the repaired form of p to r.out.
func (r *contentRepairer) repair(p []byte) {
	for len(p) > 0 {
		n := 1
		switch p[0] {
		case 0: // NUL is dropped
		case '\r':
			r.crs = min(r.crs+1, maxSpaces)
		case '\n':
			r.crs = 0
			r.out.WriteString("\r\n")
		default:
			for ; r.crs > 0; r.crs-- {
				r.out.WriteByte(' ')
			}
			n = bytes.IndexAny(p, "\r\n\x00")
			if n < 0 {
				n = len(p)
			}
			r.out.Write(p[:n])
		}
		p = p[n:]
	}
}
