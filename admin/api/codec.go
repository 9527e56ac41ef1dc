package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectgzip"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
)

const (
	// MaxRequestBytes limits a request to the admin API, and maxResponseBytes a response or one message of a stream.
	MaxRequestBytes  = 1 << 20
	maxResponseBytes = 64 << 20
)

// codec makes Connect carry plain Go structs as JSON instead of protobuf messages.
type codec struct {
	// strict rejects unknown keys, so that a mistyped selection cannot select everything. Clients are not
	// strict, because a newer node may send more fields.
	strict bool
}

// serverOptions returns the options for a handler that uses plain JSON and limits requests to limit bytes.
func serverOptions(limit int64) []connecthttp.Option {
	return []connecthttp.Option{
		connecthttp.WithCodecs(codec{strict: true}, statusCodec{connectproto.NewBinaryCodec()}),
		connecthttp.WithReadMaxBytes(int(limit)),
		connecthttp.WithCompressors(limitedGzip{connectgzip.New(), limit}),
		// Compressing a single event would make it larger.
		connecthttp.WithCompressMinBytes(4096),
	}
}

// LimitBody stops reading a request at MaxRequestBytes. Connect would otherwise read an oversized message of a stream
// to its end.
func LimitBody(h http.Handler) http.Handler { return LimitBodyTo(MaxRequestBytes, h) }

// LimitBodyTo is like LimitBody with a custom size limit.
func LimitBodyTo(limit int64, h http.Handler) http.Handler { return http.MaxBytesHandler(h, limit+1) }

// limitUnaryBody applies a limitedReader to requests whose whole body is one message.
func limitUnaryBody(limit int64, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limited := *r
		if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			limited.Body = &limitedReader{ReadCloser: r.Body, limit: limit}
		}
		h.ServeHTTP(w, &limited)
	})
}

// errTooLong is returned when a request decompresses to more than the limit.
var errTooLong = errors.New("the decompressed request exceeds the size limit")

// limitedGzip limits the size of a decompressed request, because gzip can expand its input a thousandfold.
type limitedGzip struct {
	*connectgzip.Compressor
	limit int64
}

// Decompress implements connect.Compressor.
func (g limitedGzip) Decompress(src io.Reader) (io.ReadCloser, error) {
	z, err := gzip.NewReader(src)
	if err != nil {
		return nil, err
	}
	return &limitedReader{ReadCloser: z, limit: g.limit, isDecompressed: true}, nil
}

// limitedReader fails once it has read more than limit bytes. Unlike Connect's own error, its error says whether the
// request was too long before or after decompression.
type limitedReader struct {
	io.ReadCloser
	limit, size    int64
	isDecompressed bool
}

// Read implements io.Reader.
func (r *limitedReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	r.size += int64(n)
	if r.size <= r.limit {
		return n, err
	}
	const unknownSize = "message is larger than configured max %d - unable to determine message size: %v"
	if r.isDecompressed {
		return n, connect.Errorf(connect.CodeResourceExhausted, unknownSize, r.limit, errTooLong)
	}
	if _, err := io.CopyN(io.Discard, r.ReadCloser, 1); err != io.EOF {
		return n, connect.Errorf(connect.CodeResourceExhausted, unknownSize, r.limit, &http.MaxBytesError{Limit: r.limit})
	}
	return n, connect.Errorf(connect.CodeResourceExhausted, "message size %d is larger than configured max %d", r.size, r.limit)
}

// statusCodec is the protobuf codec with which gRPC encodes its errors. No request is a protobuf message.
type statusCodec struct{ *connectproto.BinaryCodec }

// UnmarshalRead implements connect.Codec.
func (statusCodec) UnmarshalRead(_ context.Context, _ io.Reader, v any) error {
	return fmt.Errorf("%T doesn't implement proto.Message", v)
}

// Name implements connect.Codec.
func (codec) Name() string { return connect.CodecNameJSON }

// MarshalWrite implements connect.Codec. Unlike a json.Encoder, it adds no newline.
func (codec) MarshalWrite(_ context.Context, dst io.Writer, v any) error {
	return jsonv2.MarshalWrite(dst, v, json.DefaultOptionsV1())
}

// JSONReader is a message that parses its own JSON, and keeps any errors for its handler.
type JSONReader interface{ ReadJSON([]byte) }

// UnmarshalRead implements connect.Codec.
func (c codec) UnmarshalRead(_ context.Context, src io.Reader, v any) error {
	if buffer, ok := src.(*bytes.Buffer); ok { // Connect has buffered the message, so a copy would double its memory
		return c.unmarshal(buffer.Next(buffer.Len()), v)
	}
	text, err := io.ReadAll(src)
	if err != nil {
		return err
	}
	return c.unmarshal(text, v)
}

// unmarshal decodes a whole message into v.
func (c codec) unmarshal(b []byte, v any) error {
	if r, ok := v.(JSONReader); ok {
		r.ReadJSON(b)
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	if c.strict {
		if err := CheckUTF8(b); err != nil {
			return err
		}
		d.DisallowUnknownFields()
	}
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	if s, ok := v.(selector); ok && c.strict {
		return s.checkFilters(b)
	}
	return nil
}

// CheckUTF8 returns an error if a JSON request has bytes that are not UTF-8, or an escape for half of a UTF-16
// surrogate pair. Package json would silently replace both with U+FFFD.
func CheckUTF8(text []byte) error {
	if !utf8.Valid(text) {
		at := 0
		for r, size := utf8.DecodeRune(text); r != utf8.RuneError || size > 1; r, size = utf8.DecodeRune(text[at:]) {
			at += size
		}
		return fmt.Errorf("the request is not valid UTF-8 at byte %d; encode it as UTF-8", at+1)
	}
	// Each step skips a backslash and the escaped character. A \uXXXX escape has 6 bytes.
	for at := 0; at < len(text); at += 2 {
		i := bytes.IndexByte(text[at:], '\\')
		if i < 0 {
			break
		}
		at += i
		if first := escapedSurrogate(text[at:]); first != 0 {
			if utf16.DecodeRune(first, escapedSurrogate(text[at+6:])) == utf8.RuneError {
				return fmt.Errorf("the request contains an incomplete surrogate pair (%s) at byte %d, which cannot be converted to UTF-8; check whether a string was truncated", text[at:at+6], at+1)
			}
			at += 6
		}
	}
	return nil
}

// escapedSurrogate returns the value of the \uXXXX escape at the start of text if it is a surrogate, and otherwise 0.
func escapedSurrogate(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' || (text[2] != 'd' && text[2] != 'D') {
		return 0
	}
	n, err := strconv.ParseUint(string(text[2:6]), 16, 16)
	if err != nil || !utf16.IsSurrogate(rune(n)) {
		return 0
	}
	return rune(n)
}
