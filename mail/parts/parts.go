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

// Part is a non-multipart MIME part, or a file in a zip archive. A multipart is listed only if a mail client might
// not find its boundary and would then offer it as a file.
type Part struct {
	// Name is the file name, if any. Extension is its lowercase extension: "exe" for "a.EXE.".
	Name      string `cel:"name" json:"Name"`
	Extension string `cel:"extension" json:"Extension"`
	// Type is the lowercase media type, such as "text/plain". It is empty for files in archives.
	Type string `cel:"type" json:"Type"`
	// Size is the decoded size in bytes.
	Size int64 `cel:"size" json:"Size"`
}

// Summary describes the structure of a message.
type Summary struct {
	// Fields lists the unfolded header fields, each as "Name: value".
	Fields []string
	// attachedFields lists the header fields of embedded messages that are not transfer-encoded.
	attachedFields []string
	// attachedBytes is the total size of their headers.
	attachedBytes int
	Parts         []Part
	// LongestLineBytes is the length of the longest line in bytes, excluding the line ending.
	LongestLineBytes int
}

// AttachedFields is like Fields for the embedded messages that are not transfer-encoded. It fails with ErrMalformed if
// their headers are too large to keep.
func (s *Summary) AttachedFields() ([]string, error) {
	if s.attachedBytes > maxAttachedHeaderBytes {
		return nil, malformedErrorf("the headers of its attached messages exceed %d bytes", maxAttachedHeaderBytes)
	}
	return s.attachedFields, nil
}

// appendFields appends the fields of h to list, each as "Name: value".
func appendFields(list []string, h header.Header) []string {
	for _, f := range h {
		if name := f.Name(); name != "" {
			list = append(list, strings.ToValidUTF8(name+": "+f.Text(), "?"))
		}
	}
	return list
}

// ErrMalformed means that the MIME structure cannot be parsed, for example because it is nested too deeply.
// The error is permanent, so the message is rejected rather than deferred.
var ErrMalformed = errors.New("the message content cannot be parsed")

// malformedErrorf returns an error that wraps ErrMalformed with a formatted reason.
func malformedErrorf(format string, a ...any) error {
	return malformedError(fmt.Sprintf(format, a...))
}

// malformedError is ErrMalformed with a reason, which never quotes the message.
type malformedError string

// Error implements error.
func (e malformedError) Error() string { return ErrMalformed.Error() + ": " + e.Reason() }

// Unwrap returns ErrMalformed.
func (malformedError) Unwrap() error { return ErrMalformed }

// Reason returns the defect, or the limit that the message exceeds.
func (e malformedError) Reason() string { return string(e) }

const (
	// maxHeaderBytes and maxBoundaryBytes limit a header and a boundary, in bytes. Conforming boundaries have at most 70
	// characters (RFC 2046, section 5.1.1).
	maxHeaderBytes   = 1 << 20
	maxBoundaryBytes = 1000
	// maxAttachedHeaderBytes limits the headers of all embedded messages, in bytes.
	maxAttachedHeaderBytes = 4 << 20
	// maxBoundaryVariants limits the readings of one boundary, each of which is compared with the lines of the body.
	maxBoundaryVariants = 8
	// maxParts limits the parts of a message, including files in archives.
	maxParts = 20_000
	// maxDepth limits nesting, with ample room for repeatedly forwarded messages.
	maxDepth = 100
	// encodedMessageDepthCost is the depth charged for a transfer-encoded message, whose content must be parsed a second
	// time. RFC 2046, section 5.2.1, forbids such messages.
	encodedMessageDepthCost = 10
)

// Read consumes a message and returns its summary. It fails with ErrMalformed, header.ErrTooLong or an error
// from r.
func Read(r io.Reader) (*Summary, error) {
	s := &Summary{}
	m := newMessageParser(s, 0)
	// The wrappers hide ReadFrom and WriteTo, so that the buffer is used.
	if _, err := io.CopyBuffer(struct{ io.Writer }{m}, struct{ io.Reader }{r}, make([]byte, 64<<10)); err != nil {
		return nil, err
	}
	if err := m.Close(); err != nil {
		return nil, err
	}
	return s, nil
}

// ValidateHeader returns ErrMalformed if h contains a line that is not a header field. A leading mbox "From " line is
// common and is tolerated.
func ValidateHeader(h header.Header) error {
	for i, f := range h {
		if f.Name() == "" && (i > 0 || !strings.HasPrefix(strings.TrimPrefix(string(f), ">"), "From ")) {
			return malformedErrorf("a header line is malformed")
		}
	}
	return nil
}

// parseHeader parses a complete header.
func parseHeader(text []byte) (header.Header, error) {
	return header.Read(bufio.NewReader(bytes.NewReader(text)), len(text)+1)
}
