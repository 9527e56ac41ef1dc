package smtp

import (
	"encoding/binary"
	"fmt"
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy/filter"
	"quorumta/queue/intake"
)

// Upload is a message that is being written to a Store. It must end with Commit or Abort.
type Upload interface {
	io.Writer
	// Content returns a reader for everything written so far.
	Content() (io.Reader, error)
	Commit(intake.Submission) (mail.MessageID, error)
	Abort()
}

// inboundStream streams an inbound message to the queue and to the content filters.
type inboundStream struct {
	Upload
	// Begin starts a new upload. Replace calls it again.
	Begin func() (Upload, error)
	// Filters are the running filters, or nil if there are none.
	Filters *filter.Scans
	// FirstChunkForFilters, if not nil, is sent to the filters instead of the first chunk.
	FirstChunkForFilters []byte
	// DelayFilters withholds the content from the filters until the header has been completed.
	DelayFilters bool
}

// Write implements io.Writer.
func (a *inboundStream) Write(p []byte) (int, error) {
	if a.Filters != nil && !a.DelayFilters {
		forFilters := p
		if a.FirstChunkForFilters != nil {
			forFilters = a.FirstChunkForFilters
			a.FirstChunkForFilters = nil
		}
		_, _ = a.Filters.Write(forFilters) // never fails
	}
	return a.Upload.Write(p)
}

// stopFilters stops the filters.
func (a *inboundStream) stopFilters() {
	if a.Filters != nil {
		_ = a.Filters.Close() // their results are known or no longer needed
	}
}

// Replace restarts the upload with the original header and a new body. It returns the new size and whether
// the content has 8-bit bytes.
func (a *inboundStream) Replace(head header.Header, body io.ReadCloser) (size int64, eightBit bool, err error) {
	defer body.Close()
	replacement, err := a.Begin()
	if err != nil {
		return 0, false, err
	}
	to := &countingWriter{out: replacement}
	_, err = to.Write(head.Bytes())
	if err == nil {
		_, err = io.Copy(to, body)
	}
	if err != nil {
		replacement.Abort()
		return 0, false, fmt.Errorf("cannot store the replacement body: %w", err)
	}
	a.Upload.Abort()
	a.Upload = replacement
	return to.n, to.eightBit, nil
}

// countingWriter counts the bytes written and records whether any is above 127.
type countingWriter struct {
	out      io.Writer
	n        int64
	eightBit bool
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.out.Write(p)
	c.n += int64(n)
	c.eightBit = c.eightBit || hasEightBit(p)
	return n, err
}

// hasEightBit reports whether p contains a byte above 127. It tests up to 32 bytes at a time.
func hasEightBit(p []byte) bool {
	const highBits = 0x8080808080808080
	order := binary.NativeEndian
	for len(p) >= 32 {
		union := order.Uint64(p) | order.Uint64(p[8:]) | order.Uint64(p[16:]) | order.Uint64(p[24:])
		if union&highBits != 0 {
			return true
		}
		p = p[32:]
	}
	for len(p) >= 8 {
		if order.Uint64(p)&highBits != 0 {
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
