package smtp

import (
	"encoding/binary"
	"fmt"
	"io"

	"quorumta/internal/policy/filter"
	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/queue"
)

// Upload is a message on its way into a Store. It ends with Commit or Abort.
type Upload interface {
	io.Writer
	// Content is what was written so far, from its beginning.
	Content() (io.Reader, error)
	Commit(queue.Submission) (mail.MessageID, error)
	Abort()
}

// arrival is a message on its way into the queue, and to the filters that look at it.
type arrival struct {
	Upload
	// Begin starts it anew, for a message that gets another body.
	Begin func() (Upload, error)
	// Looks are the filters at work; nil where there are none.
	Looks *filter.Looks
	// First is what they see in the place of the first piece; nil: that itself.
	First []byte
	// Late: they see nothing before somebody has completed the header.
	Late bool
}

// Write implements io.Writer.
func (m *arrival) Write(p []byte) (int, error) {
	if m.Looks != nil && !m.Late {
		seen := p
		if m.First != nil {
			seen, m.First = m.First, nil
		}
		_, _ = m.Looks.Write(seen) // it never fails
	}
	return m.Upload.Write(p)
}

// Over ends the work of the filters.
func (m *arrival) Over() {
	if m.Looks != nil {
		_ = m.Looks.Close() // their findings are known, or nobody wants them
	}
}

// Replace has the message begin again with another body, behind the header as it came.
func (m *arrival) Replace(head fields.Header, body io.ReadCloser) (size int64, eight bool, err error) {
	defer body.Close()
	other, err := m.Begin()
	if err != nil {
		return 0, false, err
	}
	to := &countingWriter{to: other}
	if _, err = to.Write(head.Bytes()); err == nil {
		_, err = io.Copy(to, body)
	}
	if err != nil {
		other.Abort()
		return 0, false, fmt.Errorf("store the replacement body: %w", err)
	}
	m.Upload.Abort()
	m.Upload = other
	return to.n, to.eight, nil
}

// countingWriter notes what goes by.
type countingWriter struct {
	to    io.Writer
	n     int64
	eight bool
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.n, c.eight = c.n+int64(n), c.eight || eightBit(p)
	return n, err
}

// eightBit reports whether there are octets above 127, eight at a look.
func eightBit(p []byte) bool {
	for len(p) >= 8 {
		if binary.NativeEndian.Uint64(p)&0x8080808080808080 != 0 {
			return true
		}
		p = p[8:]
	}
	for _, c := range p {
		if c >= 0x80 {
			return true
		}
	}
	return false
}
