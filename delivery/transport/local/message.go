package local

import (
	"bytes"
	"errors"
	"io"

	"quorumta/delivery/transport"
)

// Letter writes the message for recipient i in the local format: LF line endings, with Return-Path and
// Delivered-To prepended (RFC 5321, section 4.4). It returns the size written and the size with CRLF. A
// failure to read content is a *transport.Error; any other error comes from w.
func Letter(w io.Writer, m *transport.Message, i int, content io.Reader) (size, virtual int64, err error) {
	u := lfWriter{w: w}
	head := "Return-Path: <" + m.From.String() + ">\r\nDelivered-To: " + m.Recipients[i].Address.String() + "\r\n"
	if _, err := io.WriteString(&u, head); err != nil {
		return u.out, u.in, err
	}
	_, err = io.CopyBuffer(&u, contentReader{content}, make([]byte, 32<<10))
	return u.out, u.in, err
}

// lfWriter converts CRLF to LF and counts the bytes.
type lfWriter struct {
	w io.Writer
	// in and out count octets.
	in, out int64
	// cr is set while a CR is held back.
	cr  bool
	buf []byte
}

// Write implements io.Writer. A CR at the very end is never written, but content always ends with CRLF.
func (w *lfWriter) Write(p []byte) (int, error) {
	w.in += int64(len(p))
	rest := p
	w.buf = w.buf[:0]
	for len(rest) > 0 {
		if w.cr && rest[0] != '\n' {
			w.buf = append(w.buf, '\r')
		}
		i := bytes.IndexByte(rest, '\r')
		if w.cr = i >= 0; !w.cr {
			w.buf = append(w.buf, rest...)
			break
		}
		w.buf = append(w.buf, rest[:i]...)
		rest = rest[i+1:]
	}
	n, err := w.w.Write(w.buf)
	w.out += int64(n)
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// contentReader wraps read errors in a *transport.Error, to distinguish them from write errors.
type contentReader struct{ r io.Reader }

// Read implements io.Reader.
func (r contentReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &transport.Error{Phase: transport.PhaseContent, Err: err, Ours: true}
	}
	return n, err
}
