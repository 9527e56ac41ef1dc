package smtpc

import (
	"bytes"
	"io"
)

// lineWriter writes content with CRLF line endings only, including after the last line. A bare CR or LF, which
// the queue never holds, becomes CRLF, because a server might otherwise end the message early. Well-formed
// content is written many lines at a time.
type lineWriter struct {
	w io.Writer
	// dots enables dot-stuffing for DATA (RFC 5321, section 4.5.2).
	dots bool
	// inLine is set unless the last byte written ended a line.
	inLine bool
	// cr is set if a CR has been read but not yet written.
	cr bool
	// mixed is set after a bare LF and disables the fast path.
	mixed bool
}

// copyFrom writes all of r using buf and returns the number of bytes read. Read errors are wrapped in
// sourceError.
func (w *lineWriter) copyFrom(r io.Reader, buf []byte) (int64, error) {
	var total int64
	for {
		n, err := r.Read(buf)
		total += int64(n)
		if werr := w.write(buf[:n]); werr != nil {
			return total, werr
		}
		if err == io.EOF {
			return total, w.finish()
		}
		if err != nil {
			return total, sourceError{err}
		}
	}
}

// write writes p, normalizing line endings and stuffing dots.
func (w *lineWriter) write(p []byte) error {
	for len(p) > 0 {
		n := w.cleanPrefixLen(p)
		var err error
		if n > 0 {
			w.inLine = p[n-1] != '\n'
			_, err = w.w.Write(p[:n])
		} else {
			n, err = w.writeLinePiece(p)
		}
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// cleanPrefixLen returns how many leading bytes of p can be written unchanged. It does one search per line and
// detects bare LFs by counting them.
func (w *lineWriter) cleanPrefixLen(p []byte) int {
	if w.cr || w.mixed || (w.dots && !w.inLine && p[0] == '.') {
		return 0
	}
	n := 0
	ends := 0
	for n < len(p) {
		i := bytes.IndexByte(p[n:], '\r')
		if i < 0 {
			n = len(p)
			break
		}
		n += i
		if n+1 == len(p) || p[n+1] != '\n' {
			break
		}
		n += len("\r\n")
		ends++
		if w.dots && n < len(p) && p[n] == '.' {
			break
		}
	}
	if bytes.Count(p[:n], []byte("\n")) != ends {
		w.mixed = true
		return 0
	}
	return n
}

// writeLinePiece writes p up to its first line ending, or a pending line ending, and returns the bytes
// consumed.
func (w *lineWriter) writeLinePiece(p []byte) (int, error) {
	if w.cr {
		w.cr = false
		n := 0
		if p[0] == '\n' {
			n = 1
		}
		return n, w.endLine()
	}
	end := bytes.IndexAny(p, "\r\n")
	if end < 0 {
		return len(p), w.writeText(p)
	}
	if err := w.writeText(p[:end]); err != nil {
		return 0, err
	}
	w.cr = p[end] == '\r'
	if w.cr {
		return end + 1, nil
	}
	return end + 1, w.endLine()
}

// writeText writes part of a line, stuffing a leading dot if necessary.
func (w *lineWriter) writeText(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if w.dots && !w.inLine && p[0] == '.' {
		if _, err := io.WriteString(w.w, "."); err != nil {
			return err
		}
	}
	w.inLine = true
	_, err := w.w.Write(p)
	return err
}

// endLine writes CRLF.
func (w *lineWriter) endLine() error {
	w.inLine = false
	_, err := io.WriteString(w.w, "\r\n")
	return err
}

// finish terminates the last line if necessary.
func (w *lineWriter) finish() error {
	if !w.inLine && !w.cr {
		return nil
	}
	w.cr = false
	return w.endLine()
}

// sourceError wraps a local failure, such as an error reading the content.
type sourceError struct{ err error }

func (e sourceError) Error() string { return "cannot read the message content: " + e.err.Error() }
func (e sourceError) Unwrap() error { return e.err }
