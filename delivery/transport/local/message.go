package local

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"quorumta/delivery/transport"
	"quorumta/policy"
)

// Headers yields the addresses in the fields that record a delivery. An empty result omits the field.
type Headers struct {
	// OriginalTo is for X-Original-To, which is omitted if it is nil.
	OriginalTo *policy.Text
	// DeliveredTo is for Delivered-To, which has the recipient if it is nil.
	DeliveredTo *policy.Text
}

// format returns the fields to prepend for recipient i.
func (h Headers) format(m *transport.Message, i int) (string, error) {
	var head strings.Builder
	head.WriteString("Return-Path: <" + m.From.String() + ">\r\n")
	for _, field := range []struct {
		name, address string
		expression    *policy.Text
	}{{"X-Original-To", "", h.OriginalTo}, {"Delivered-To", m.Recipients[i].Address.String(), h.DeliveredTo}} {
		if field.expression != nil {
			var err error
			field.address, err = field.expression.Eval(m.Source.PolicyInput(i))
			if err != nil {
				return "", fmt.Errorf("cannot determine the header %s: %w", field.name, err)
			}
			if strings.ContainsAny(field.address, "\r\n\x00") {
				return "", fmt.Errorf("header %s has more than one line", field.name)
			}
		}
		if field.address != "" {
			head.WriteString(field.name + ": " + field.address + "\r\n")
		}
	}
	return head.String(), nil
}

// WriteMessage writes the message for recipient i in the local format: LF line endings, with Return-Path and the
// fields that h yields prepended (RFC 5321, section 4.4). It returns the size written and the size with CRLF. It
// fails if the fields cannot be evaluated. A failure to read content is a *transport.Error.
func (h Headers) WriteMessage(w io.Writer, m *transport.Message, i int, content io.Reader) (size, crlfSize int64, err error) {
	head, err := h.format(m, i)
	if err != nil {
		return 0, 0, err
	}
	u := lfWriter{w: w}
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
		w.cr = i >= 0
		if !w.cr {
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
		err = &transport.Error{Phase: transport.PhaseContent, Err: err, Local: true}
	}
	return n, err
}
