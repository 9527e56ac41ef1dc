package milter

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"quorumta/internal/tempfile"
)

const (
	// maxBodyMemoryBytes is how much of a replacement body is kept in memory. A longer one spills to disk.
	maxBodyMemoryBytes = 64 << 10
	// maxBodyBytes limits the size of a replacement body.
	maxBodyBytes = 256 << 20
)

// body accumulates a replacement body from chunks.
type body struct {
	dir      string
	buffered []byte
	file     *tempfile.File // nil while the whole body is in memory
	size     int64
	afterCR  bool // the last byte was a CR, which an LF may follow
}

var errBodyTooLarge = errors.New("the milter's replacement message body is too large")

// add appends a chunk and converts bare CR and LF to CRLF, so that the next hop cannot read the body as two
// messages.
func (b *body) add(p []byte) error {
	lines := make([]byte, 0, len(p)+len(p)/32)
	for _, c := range p {
		switch {
		case c == '\n' && b.afterCR: // already written with the preceding CR
		case c == '\n', c == '\r':
			lines = append(lines, "\r\n"...)
		default:
			lines = append(lines, c)
		}
		b.afterCR = c == '\r'
	}
	b.size += int64(len(lines))
	if b.size > maxBodyBytes {
		return errBodyTooLarge
	}
	b.buffered = append(b.buffered, lines...)
	if len(b.buffered) <= maxBodyMemoryBytes {
		return nil
	}
	return b.flush()
}

// flush moves the buffered data to a temporary file.
func (b *body) flush() (err error) {
	if b.file == nil {
		b.file, err = tempfile.Create(b.dir, "body-*")
		if err != nil {
			return fmt.Errorf("cannot store the milter's replacement message body: %w", err)
		}
	}
	_, err = b.file.Write(b.buffered)
	if err != nil {
		return fmt.Errorf("cannot store the milter's replacement message body: %w", err)
	}
	b.buffered = b.buffered[:0]
	return nil
}

// open returns a reader for the body from its beginning.
func (b *body) open() (io.ReadCloser, error) {
	rest := bytes.NewReader(b.buffered)
	if b.file == nil {
		return io.NopCloser(rest), nil
	}
	return io.NopCloser(io.MultiReader(b.file.Reader(), rest)), nil
}

// close releases the temporary file, if there is one.
func (b *body) close() {
	if b.file != nil {
		_ = b.file.Close() // the content is no longer needed
		b.file = nil
	}
}
