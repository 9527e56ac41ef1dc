package smtpclient

import (
	"io"

	"quorumta/internal/crlf"
)

// copyContent writes all of r using buf and returns the number of bytes read. Read errors are wrapped in
// sourceError.
func copyContent(w *crlf.Writer, r io.Reader, buf []byte) (int64, error) {
	var total int64
	for {
		n, err := r.Read(buf)
		total += int64(n)
		if _, werr := w.Write(buf[:n]); werr != nil {
			return total, werr
		}
		if err == io.EOF {
			return total, w.Finish()
		}
		if err != nil {
			return total, sourceError{err}
		}
	}
}

// sourceError wraps a local failure, such as an error reading the content.
type sourceError struct{ err error }

func (e sourceError) Error() string { return "cannot read the message content: " + e.err.Error() }
func (e sourceError) Unwrap() error { return e.err }
