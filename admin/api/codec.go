package api

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"connectrpc.com/connect"
)

const (
	// maxRequestBytes limits a request, and maxResponseBytes a response or one message of a stream.
	maxRequestBytes  = 1 << 20
	maxResponseBytes = 64 << 20
)

// codec makes Connect carry plain Go structs as JSON instead of protobuf messages. Its name appears in the
// content type, and overrides Connect's codec of that name.
type codec struct {
	name string
	// strict rejects unknown keys, so that a mistyped selection cannot select everything. Clients are not
	// strict, because a newer node may send more fields.
	strict bool
}

// ServerOptions returns the options for a handler that uses plain JSON and the default request size limit.
// Wrap the handler with LimitBody.
func ServerOptions() []connect.HandlerOption { return ServerOptionsWithLimit(maxRequestBytes) }

// ServerOptionsWithLimit is like ServerOptions with a custom request size limit.
func ServerOptionsWithLimit(limit int64) []connect.HandlerOption {
	return []connect.HandlerOption{
		connect.WithCodec(codec{name: "json", strict: true}),
		connect.WithCodec(codec{name: "json; charset=utf-8", strict: true}),
		connect.WithReadMaxBytes(int(limit)),
		connect.WithCompression("gzip", func() connect.Decompressor { return &limitedGzipReader{limit: limit} }, func() connect.Compressor { return gzip.NewWriter(io.Discard) }),
		// Compressing a single event would make it larger.
		connect.WithCompressMinBytes(4096),
	}
}

// LimitBody stops reading a request at the default size limit. Connect would otherwise read to the end to report
// its length.
func LimitBody(h http.Handler) http.Handler { return LimitBodyTo(maxRequestBytes, h) }

// LimitBodyTo is like LimitBody with a custom size limit.
func LimitBodyTo(limit int64, h http.Handler) http.Handler { return http.MaxBytesHandler(h, limit+1) }

// errTooLong is returned when a request decompresses to more than the limit.
var errTooLong = errors.New("the decompressed request exceeds the size limit")

// limitedGzipReader decompresses at most limit+1 bytes, because gzip can expand its input a thousandfold.
type limitedGzipReader struct {
	gzip.Reader
	limit, remaining int64
}

// Reset implements connect.Decompressor.
func (z *limitedGzipReader) Reset(r io.Reader) error {
	z.remaining = z.limit + 1
	return z.Reader.Reset(r)
}

// Read implements io.Reader.
func (z *limitedGzipReader) Read(b []byte) (int, error) {
	if z.remaining <= 0 {
		return 0, errTooLong
	}
	n, err := z.Reader.Read(b[:min(int64(len(b)), z.remaining)])
	z.remaining -= int64(n)
	return n, err
}

// clientOptions returns the options for a client that uses plain JSON.
func clientOptions() []connect.ClientOption {
	return []connect.ClientOption{
		connect.WithCodec(codec{name: "json"}),
		connect.WithReadMaxBytes(maxResponseBytes),
	}
}

// Name implements connect.Codec.
func (c codec) Name() string { return c.name }

// Marshal implements connect.Codec.
func (codec) Marshal(v any) ([]byte, error) { return json.Marshal(v) }

// JSONReader is a message that parses its own JSON, and keeps any errors for its handler.
type JSONReader interface{ ReadJSON([]byte) }

// Unmarshal implements connect.Codec.
func (c codec) Unmarshal(b []byte, v any) error {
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
