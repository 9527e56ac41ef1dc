package api

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"connectrpc.com/connect"
)

const (
	// mostAsked bounds a request, mostAnswered an answer or one message of a
	// stream, bytes.
	mostAsked    = 1 << 20
	mostAnswered = 64 << 20
)

// codec carries plain Go structs as JSON where Connect would want protobuf
// messages. Its name stands in the content type, and makes it go before
// Connect's own codec of that name.
type codec struct {
	name string
	// strict refuses keys that are not known: a mistyped selection must not
	// select everything. A client is not strict: a newer node may say more.
	strict bool
}

// ServerOptions make a handler speak plain JSON, and take requests of the usual length. Bounded stands
// before it.
func ServerOptions() []connect.HandlerOption { return OptionsFor(mostAsked) }

// OptionsFor are ServerOptions for requests of another length.
func OptionsFor(most int64) []connect.HandlerOption {
	return []connect.HandlerOption{
		connect.WithCodec(codec{name: "json", strict: true}),
		connect.WithCodec(codec{name: "json; charset=utf-8", strict: true}),
		connect.WithReadMaxBytes(int(most)),
		connect.WithCompression("gzip", func() connect.Decompressor { return &unpacker{most: most} }, func() connect.Compressor { return gzip.NewWriter(io.Discard) }),
		// One event is smaller than what begins a compressed one.
		connect.WithCompressMinBytes(4096),
	}
}

// Bounded reads no more of a request than a handler takes: Connect would go on to its end, to tell how
// long it is.
func Bounded(h http.Handler) http.Handler { return BoundedBy(mostAsked, h) }

// BoundedBy is Bounded for requests of another length.
func BoundedBy(most int64, h http.Handler) http.Handler { return http.MaxBytesHandler(h, most+1) }

// errTooLong ends what becomes too long when it is unpacked.
var errTooLong = errors.New("the decompressed request exceeds the size limit")

// unpacker reads gzip, and no more than most octets and one of what that holds: a thousand times as much
// may be in it.
type unpacker struct {
	gzip.Reader
	most, left int64
}

// Reset implements connect.Decompressor.
func (u *unpacker) Reset(r io.Reader) error {
	u.left = u.most + 1
	return u.Reader.Reset(r)
}

// Read implements io.Reader.
func (u *unpacker) Read(b []byte) (int, error) {
	if u.left <= 0 {
		return 0, errTooLong
	}
	n, err := u.Reader.Read(b[:min(int64(len(b)), u.left)])
	u.left -= int64(n)
	return n, err
}

// clientOptions make a client speak plain JSON.
func clientOptions() []connect.ClientOption {
	return []connect.ClientOption{
		connect.WithCodec(codec{name: "json"}),
		connect.WithReadMaxBytes(mostAnswered),
	}
}

// Name implements connect.Codec.
func (c codec) Name() string { return c.name }

// Marshal implements connect.Codec.
func (codec) Marshal(v any) ([]byte, error) { return json.Marshal(v) }

// JSONReader is a request that reads its JSON itself, and keeps what is wrong with it for its handler.
type JSONReader interface{ ReadJSON([]byte) }

// Unmarshal implements connect.Codec.
func (c codec) Unmarshal(b []byte, v any) error {
	if r, ok := v.(JSONReader); ok {
		r.ReadJSON(b)
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	if c.strict {
		d.DisallowUnknownFields()
	}
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	return nil
}
