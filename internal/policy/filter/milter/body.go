package milter

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// bodyMemory is how much of a new body is kept in memory; a longer one goes to disk.
	bodyMemory = 64 << 10
	// mostBody is the longest new body, in octets.
	mostBody = 256 << 20
)

// body is a new body, which comes in pieces.
type body struct {
	dir   string
	some  []byte
	file  *os.File // nil while some is all
	size  int64
	ended bool // by a CR, whose LF may still come
}

var errBody = errors.New("the replacement body is too large")

// add appends a piece. Whatever a milter takes for the end of a line becomes CRLF: what else
// is sent may be read as two messages.
func (b *body) add(p []byte) error {
	lines := make([]byte, 0, len(p)+len(p)/32)
	for _, c := range p {
		switch {
		case c == '\n' && b.ended: // of the CR before
		case c == '\n', c == '\r':
			lines = append(lines, "\r\n"...)
		default:
			lines = append(lines, c)
		}
		b.ended = c == '\r'
	}
	if b.size += int64(len(lines)); b.size > mostBody {
		return errBody
	}
	b.some = append(b.some, lines...)
	if len(b.some) <= bodyMemory {
		return nil
	}
	return b.flush()
}

// flush writes what is in memory to the file, which has no name: nothing is left of it.
func (b *body) flush() (err error) {
	if b.file == nil {
		if b.file, err = os.CreateTemp(b.dir, "body-*"); err != nil {
			return fmt.Errorf("cannot store the replacement body: %w", err)
		}
		if err = os.Remove(b.file.Name()); err != nil {
			return fmt.Errorf("cannot store the replacement body: %w", err)
		}
	}
	if _, err = b.file.Write(b.some); err != nil {
		return fmt.Errorf("cannot store the replacement body: %w", err)
	}
	b.some = b.some[:0]
	return nil
}

// open reads it from its beginning.
func (b *body) open() (io.ReadCloser, error) {
	rest := bytes.NewReader(b.some)
	if b.file == nil {
		return io.NopCloser(rest), nil
	}
	return io.NopCloser(io.MultiReader(io.NewSectionReader(b.file, 0, b.size-int64(len(b.some))), rest)), nil
}

func (b *body) close() {
	if b.file != nil {
		_ = b.file.Close() // nobody misses it
		b.file = nil
	}
}
