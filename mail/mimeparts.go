package mail

import "bytes"

// MultipartWriter writes delimiters and part headers to Out. The caller writes each part's content to Out directly, and
// must choose a Boundary that occurs in none of it.
//
// Unlike mime/multipart, it keeps the order of a part's header fields (RFC 2046, section 5.1.1). It is not safe for
// concurrent use.
type MultipartWriter struct {
	Out      *bytes.Buffer
	Boundary string
}

// BeginPart starts a part with the given content type and further header fields. The line break that it writes
// first belongs to the delimiter, not to the previous part.
func (w MultipartWriter) BeginPart(contentType string, fields ...string) {
	w.Out.WriteString("\r\n--" + w.Boundary + "\r\nContent-Type: " + contentType + "\r\n")
	for _, field := range fields {
		w.Out.WriteString(field + "\r\n")
	}
	w.Out.WriteString("\r\n")
}

// ClosingDelimiter returns the delimiter that follows the last part.
func (w MultipartWriter) ClosingDelimiter() []byte { return []byte("\r\n--" + w.Boundary + "--\r\n") }
