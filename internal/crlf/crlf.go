// Package crlf writes message content with the line endings and the dot-stuffing that SMTP requires.
package crlf

import (
	"bufio"
	"bytes"
	"io"
)

// Writer writes content with CRLF line endings, including after the last line. A bare CR or LF becomes CRLF,
// because a server might otherwise end the message early. Well-formed content is written many lines at a time.
type Writer struct {
	W io.Writer
	// StuffDots enables dot-stuffing for DATA (RFC 5321, section 4.5.2).
	StuffDots bool
	// KeepBareCR treats a bare CR as text. It is for our own server, which has its own rules for it.
	KeepBareCR bool

	// inLine is set unless the last byte written ended a line.
	inLine bool
	// cr is set if a CR has been read but not yet written.
	cr bool
	// mixed is set after a bare LF and disables the fast path.
	mixed bool
}

// Write writes p, normalizing line endings and stuffing dots.
func (w *Writer) Write(p []byte) (int, error) {
	size := len(p)
	for len(p) > 0 {
		n := w.cleanPrefixLen(p)
		var err error
		if n > 0 {
			w.inLine = p[n-1] != '\n'
			_, err = w.W.Write(p[:n])
		} else {
			n, err = w.writeLinePiece(p)
		}
		if err != nil {
			return size - len(p), err
		}
		p = p[n:]
	}
	return size, nil
}

// cleanPrefixLen returns how many leading bytes of p can be written unchanged. It does one search per line and
// detects bare LFs by counting them.
func (w *Writer) cleanPrefixLen(p []byte) int {
	if w.cr || w.mixed || (w.StuffDots && !w.inLine && p[0] == '.') {
		return 0
	}
	n := 0
	crlfCount := 0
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
		crlfCount++
		if w.StuffDots && n < len(p) && p[n] == '.' {
			break
		}
	}
	if bytes.Count(p[:n], []byte("\n")) != crlfCount {
		w.mixed = true
		return 0
	}
	return n
}

// writeLinePiece writes p up to its first line ending, or a pending line ending, and returns the bytes
// consumed.
func (w *Writer) writeLinePiece(p []byte) (int, error) {
	if w.cr {
		w.cr = false
		switch {
		case p[0] == '\n':
			return 1, w.endLine()
		case w.KeepBareCR:
			return 0, w.writeText([]byte("\r"))
		}
		return 0, w.endLine()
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
func (w *Writer) writeText(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if w.StuffDots && !w.inLine && p[0] == '.' {
		if _, err := io.WriteString(w.W, "."); err != nil {
			return err
		}
	}
	w.inLine = true
	_, err := w.W.Write(p)
	return err
}

// endLine writes CRLF.
func (w *Writer) endLine() error {
	w.inLine = false
	_, err := io.WriteString(w.W, "\r\n")
	return err
}

// Finish terminates the last line if necessary.
func (w *Writer) Finish() error {
	if !w.inLine && !w.cr {
		return nil
	}
	w.cr = false
	return w.endLine()
}

// WriteData writes content to a node after its reply to DATA, and then the final dot. It flushes to.
func WriteData(to *bufio.Writer, content io.WriterTo) error {
	w := &Writer{W: to, StuffDots: true, KeepBareCR: true}
	if _, err := content.WriteTo(w); err != nil {
		return err
	}
	if err := w.Finish(); err != nil {
		return err
	}
	if _, err := to.WriteString(".\r\n"); err != nil {
		return err
	}
	return to.Flush()
}
