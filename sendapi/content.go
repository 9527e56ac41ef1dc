package sendapi

import (
	"encoding/base64"
	"errors"
	"io"
	"slices"
)

// ErrTooLarge means that an encoded message exceeds its size limit.
var ErrTooLarge = errors.New("the encoded message exceeds the size limit")

// Content is a message of known size. Its attachments are encoded only while it is written, so they take no further
// memory.
type Content struct {
	segments      []segment
	size, maxSize int64
}

// segment is a piece of a message.
type segment struct {
	data []byte
	// base64 is set if data has yet to be encoded.
	base64 bool
}

// A line of base64 has 76 characters (RFC 2045, section 6.8). linesPerWrite of them are encoded at a time.
const (
	bytesPerLine  = 57
	linesPerWrite = 512
)

// Raw returns a complete message as content.
func Raw(message []byte) *Content {
	return &Content{segments: []segment{{data: message}}, size: int64(len(message))}
}

// Size returns the number of bytes that WriteTo writes.
func (c *Content) Size() int64 { return c.size }

// WriteTo implements io.WriterTo. It encodes base64 segments piece by piece, so that their encoded form is never in memory
// as a whole.
func (c *Content) WriteTo(w io.Writer) (total int64, err error) {
	var lines []byte
	for _, s := range c.segments {
		first := true
		for piece := range slices.Chunk(s.data, bytesPerLine*linesPerWrite) {
			if s.base64 {
				lines = appendBase64Lines(lines[:0], piece, first)
				piece = lines
			}
			first = false
			n, err := w.Write(piece)
			total += int64(n)
			if err != nil {
				return total, err
			}
		}
	}
	return total, nil
}

// appendBase64Lines appends data in base64, with a line break before each line except the first of an attachment.
func appendBase64Lines(lines, data []byte, first bool) []byte {
	for line := range slices.Chunk(data, bytesPerLine) {
		if !first {
			lines = append(lines, "\r\n"...)
		}
		first = false
		lines = base64.StdEncoding.AppendEncode(lines, line)
	}
	return lines
}

// addBase64 adds data that is to be encoded.
func (c *Content) addBase64(data []byte) error {
	breaks := max(0, len(data)-1) / bytesPerLine
	c.segments = append(c.segments, segment{data: data, base64: true})
	return c.grow(base64.StdEncoding.EncodedLen(len(data)) + breaks*len("\r\n"))
}

// grow adds n bytes to the size, and fails if that exceeds the limit.
func (c *Content) grow(n int) error {
	c.size += int64(n)
	if c.size > c.maxSize {
		return ErrTooLarge
	}
	return nil
}

// textWriter adds text to content. It starts a new segment when one is full, so that growing copies nothing.
type textWriter struct{ *Content }

// Write implements io.Writer. It appends to the last text segment, or starts a new one of twice the capacity, up to 256
// KiB.
func (w textWriter) Write(text []byte) (int, error) {
	if err := w.grow(len(text)); err != nil {
		return 0, err
	}
	last := len(w.segments) - 1
	if last < 0 || w.segments[last].base64 || len(w.segments[last].data)+len(text) > cap(w.segments[last].data) {
		size := 2048
		if last >= 0 && !w.segments[last].base64 {
			size = min(2*cap(w.segments[last].data), 256<<10)
		}
		w.segments = append(w.segments, segment{data: make([]byte, 0, max(size, len(text)))})
		last++
	}
	w.segments[last].data = append(w.segments[last].data, text...)
	return len(text), nil
}
