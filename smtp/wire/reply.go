package wire

import (
	"net"
	"strconv"
	"strings"
	"time"
	"unicode"

	gosmtp "github.com/emersion/go-smtp"
)

const (
	// maxReplyText keeps a reply line within 512 bytes, including its codes and CRLF (RFC 5321, section
	// 4.5.3.1.5).
	maxReplyText = 490
	// flushThreshold is the number of buffered reply bytes that forces a flush even if more input is pending.
	flushThreshold = 16 << 10
	// maxIdleReplyBuffer is the largest reply buffer kept after a flush.
	maxIdleReplyBuffer = 1 << 10
)

// replyWriter buffers replies until they are flushed.
type replyWriter struct {
	conn net.Conn
	buf  []byte
	err  error // first write error; nothing is written after it
}

// add buffers a reply.
func (w *replyWriter) add(code int, enhanced gosmtp.EnhancedCode, text string) {
	w.buf = appendReply(w.buf, code, enhanced, text)
	if len(w.buf) >= flushThreshold {
		_ = w.flush() // w.err keeps the error and stops the next read
	}
}

// appendReply appends a reply to b. Each line of the text becomes a line of the reply, with the enhanced code on each
// (RFC 2034, section 4).
func appendReply(b []byte, code int, enhanced gosmtp.EnhancedCode, text string) []byte {
	for more := true; more; {
		var line string
		line, text, more = strings.Cut(text, "\n")
		b = strconv.AppendInt(b, int64(code), 10)
		if more {
			b = append(b, '-')
		} else {
			b = append(b, ' ')
		}
		if enhanced != gosmtp.NoEnhancedCode {
			for i, number := range enhanced {
				b = strconv.AppendInt(b, int64(number), 10)
				b = append(b, ".. "[i])
			}
		}
		b = append(b, sanitizeReplyLine(line)...)
		b = append(b, '\r', '\n')
	}
	return b
}

// flush writes the buffered replies.
func (w *replyWriter) flush() error {
	if w.err != nil || len(w.buf) == 0 {
		return w.err
	}
	w.err = w.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	if w.err == nil {
		_, w.err = w.conn.Write(w.buf)
	}
	w.buf = w.buf[:0]
	if cap(w.buf) > maxIdleReplyBuffer {
		w.buf = nil
	}
	return w.err
}

// sanitizeReplyLine truncates s to maxReplyText and replaces control characters with spaces.
func sanitizeReplyLine(s string) string {
	if len(s) > maxReplyText {
		s = strings.ToValidUTF8(s[:maxReplyText], "")
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s)
}

// enhancedCode returns the enhanced code of e, or the generic one for its class. RFC 2034 requires one in
// every 2xx, 4xx and 5xx reply.
func enhancedCode(e *gosmtp.SMTPError) gosmtp.EnhancedCode {
	if e.EnhancedCode != gosmtp.EnhancedCodeNotSet {
		return e.EnhancedCode
	}
	if class := e.Code / 100; class == 2 || class == 4 || class == 5 {
		return gosmtp.EnhancedCode{class, 0, 0}
	}
	return gosmtp.NoEnhancedCode
}
