package header

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
)

// Field is one raw header field, including the CRLF of each line. A malformed line is preserved as a field
// without a name.
type Field string

// Header is the ordered list of a message's header fields.
type Header []Field

// ErrTooLong is returned for a header that exceeds the caller's limit.
var ErrTooLong = errors.New("the header is too long")

// typicalSize (in bytes) and typicalFields are initial capacities that fit most headers.
const (
	typicalSize   = 2 << 10
	typicalFields = 32
)

// Read reads a header and the blank line after it. It fails with ErrTooLong if they exceed limit bytes. The
// message may end without a body or the blank line, and a missing final CRLF is added. All fields share one
// string, because each message is parsed several times.
func Read(r *bufio.Reader, limit int) (Header, error) {
	text := make([]byte, 0, typicalSize)
	var buf [typicalFields]int
	fieldOffsets := buf[:0]
	atLineStart := true // the last piece read ended a line
	for size := 0; ; {
		line, err := r.ReadSlice('\n')
		size += len(line)
		switch {
		case err == io.EOF && len(line) == 0:
			return splitFields(text, fieldOffsets), nil
		case err != nil && err != io.EOF && !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		case size > limit:
			return nil, ErrTooLong
		case atLineStart && (string(line) == "\r\n" || string(line) == "\n"):
			return splitFields(text, fieldOffsets), nil
		case (atLineStart && line[0] != ' ' && line[0] != '\t') || len(text) == 0:
			fieldOffsets = append(fieldOffsets, len(text))
		}
		text = append(text, line...)
		atLineStart = err == nil
	}
}

// splitFields splits header text into fields at the given offsets.
func splitFields(text []byte, fieldOffsets []int) Header {
	if len(fieldOffsets) == 0 {
		return nil
	}
	if text[len(text)-1] != '\n' {
		text = append(text, "\r\n"...)
	}
	all := string(text)
	h := make(Header, len(fieldOffsets))
	for i, at := range fieldOffsets {
		end := len(all)
		if i+1 < len(fieldOffsets) {
			end = fieldOffsets[i+1]
		}
		h[i] = Field(all[at:end])
	}
	return h
}

// NewField builds a field from a name and a value. Line breaks in the value become folds (RFC 5322, section 2.2.3)
// and empty lines are dropped, so a value can never end its field or the header.
func NewField(name, value string) Field {
	var b strings.Builder
	b.WriteString(name)
	b.WriteByte(':')
	first := true
	for line := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == '\r' || r == '\n' || r == 0 }) {
		line = strings.Trim(line, " \t")
		if line == "" {
			continue
		}
		if !first {
			b.WriteString("\r\n\t")
		} else {
			b.WriteByte(' ')
		}
		b.WriteString(line)
		first = false
	}
	b.WriteString("\r\n")
	return Field(b.String())
}

// NewRawField builds a field from a name and the raw text after its colon, which may be signed and is therefore
// preserved. It only normalizes line endings to CRLF, indents continuation lines, and drops NULs and empty
// lines, so that a value can never end its field or the header.
func NewRawField(name, value string) Field {
	var b strings.Builder
	b.WriteString(name + ":")
	for i, line := range strings.Split(strings.NewReplacer("\x00", "", "\r\n", "\n", "\r", "\n").Replace(value), "\n") {
		switch {
		case i == 0: // the first line follows the colon directly
		case line == "":
			continue
		case line[0] != ' ' && line[0] != '\t':
			b.WriteString("\r\n\t")
		default:
			b.WriteString("\r\n")
		}
		b.WriteString(line)
	}
	return Field(b.String() + "\r\n")
}

// Name returns the field's name as written, or "" if it has no valid name (RFC 5322, section 2.2; section
// 4.5.8 allows white space before the colon).
func (f Field) Name() string {
	name, _, ok := strings.Cut(string(f), ":")
	if !ok {
		return ""
	}
	name = strings.TrimRight(name, " \t")
	if !IsName(name) {
		return ""
	}
	return name
}

// Is reports whether the field has the given name, ignoring case.
func (f Field) Is(name string) bool { return strings.EqualFold(f.Name(), name) }

// Value returns the raw text after the colon, including folding but without the final CRLF.
func (f Field) Value() string {
	_, value, _ := strings.Cut(string(f), ":")
	return strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r")
}

// Text returns the unfolded value (RFC 5322, section 2.2.3) without surrounding white space.
func (f Field) Text() string {
	return strings.Trim(strings.ReplaceAll(strings.ReplaceAll(f.Value(), "\r\n", ""), "\n", ""), " \t")
}

// IsName reports whether s can be the name of a field: printable characters
// without the colon (RFC 5322, section 2.2).
func IsName(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] >= 0x7f || s[i] == ':' {
			return false
		}
	}
	return s != ""
}

// Get returns the first field with the given name, or "".
func (h Header) Get(name string) Field {
	for _, f := range h {
		if f.Is(name) {
			return f
		}
	}
	return ""
}

// All returns all fields with the given name, in order.
func (h Header) All(name string) []Field {
	var all []Field
	for _, f := range h {
		if f.Is(name) {
			all = append(all, f)
		}
	}
	return all
}

// Size returns the header's length in bytes, including the blank line.
func (h Header) Size() int64 {
	n := int64(len("\r\n"))
	for _, f := range h {
		n += int64(len(f))
	}
	return n
}

// Bytes returns the serialized header, including the blank line.
func (h Header) Bytes() []byte {
	b := bytes.NewBuffer(make([]byte, 0, h.Size()))
	for _, f := range h {
		b.WriteString(string(f))
	}
	b.WriteString("\r\n")
	return b.Bytes()
}
