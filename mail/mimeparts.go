package mail

import "bytes"

// MERGED(mimeparts) writes the body of a multipart message (RFC 2046, section 5.1.1). Unlike mime/multipart,
// it keeps the order of a part's header fields. A Writer is not safe for concurrent use.

// MultipartWriter writes delimiters and part headers to Out. The caller writes each part's content to Out directly, and
// must choose a Boundary that occurs in none of it.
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
