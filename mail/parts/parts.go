package parts

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"quorumta/mail/header"
)

// Part is a part of a message that is no multipart itself, or a file in a zip archive.
type Part struct {
	// Name is the file's name, "" for none, and Extension what follows its last dot, in
	// lower case: "exe" of "a.EXE.".
	Name      string `cel:"name"`
	Extension string `cel:"extension"`
	// Type is as "text/plain", in lower case; "" for files in archives.
	Type string `cel:"type"`
	// Size is in octets, without the encoding of the transfer.
	Size int64 `cel:"size"`
}

// Summary is what a message consists of.
type Summary struct {
	// Fields are those of the header, "Name: value" each, unfolded.
	Fields []string
	Parts  []Part
	// Longest is the length of the longest line, in octets without its end.
	Longest int
}

// ErrMalformed is the error for content that cannot be told apart into its parts, as where
// these nest without end. It stays so: the message is refused, not deferred.
var ErrMalformed = errors.New("the content cannot be parsed")

// malformed says what is wrong with the content.
func malformed(what string, a ...any) error {
	return fmt.Errorf("%w: "+what, append([]any{ErrMalformed}, a...)...)
}

const (
	// mostHeader is the longest header, and mostBoundary the longest text between parts:
	// those that follow the standard have 70 characters (RFC 2046, section 5.1.1).
	mostHeader   = 1 << 20
	mostBoundary = 1000
	// mostParts is how many parts a message has, with the files in its archives.
	mostParts = 20_000
	// mostDepth is how deep they nest. People forward what was forwarded to them, but
	// not so often.
	mostDepth = 100
	// encodedDepth is what a message counts there that is encoded, which RFC 2046, section
	// 5.2.1, forbids: all that is in it is read once more.
	encodedDepth = 10
)

// Read reads a message to its end. An error is ErrMalformed, or header.ErrTooLong, or one of
// the reader.
func Read(r io.Reader) (*Summary, error) {
	s := &Summary{}
	m := newMessage(s, 0)
	if _, err := io.CopyBuffer(struct{ io.Writer }{m}, struct{ io.Reader }{r}, make([]byte, 64<<10)); err != nil {
		return nil, err
	}
	if err := m.Close(); err != nil {
		return nil, err
	}
	return s, nil
}

// Sound is ErrMalformed for a header that has something else in it than fields. A line of a
// mailbox file before them is common, and does no harm.
func Sound(h header.Header) error {
	for i, f := range h {
		if f.Name() == "" && (i > 0 || !strings.HasPrefix(strings.TrimPrefix(string(f), ">"), "From ")) {
			return malformed("a header line is malformed")
		}
	}
	return nil
}

// fieldsOf reads a header that is whole.
func fieldsOf(text []byte) (header.Header, error) {
	return header.Read(bufio.NewReader(bytes.NewReader(text)), len(text)+1)
}
