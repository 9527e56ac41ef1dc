// Package call implements JSON RPC between the queues of a cluster. Content and proposals use their own
// encodings. The package has no state.
package call

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Func calls a method on another node, as cluster.Node.Call does.
type Func func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Handler serves an RPC, as cluster.Handler does.
type Handler = func(ctx context.Context, from string, request []byte) ([]byte, error)

// ErrNoMethod means that the remote node's version does not have the method.
var ErrNoMethod = errors.New("the node does not support this RPC; it may be running an older version")

// Do calls a method on another node, with a JSON request and response.
func Do[Q, A any](ctx context.Context, f Func, node, method string, request Q) (A, error) {
	var a A
	b, err := json.Marshal(request)
	if err != nil {
		return a, fmt.Errorf("cannot encode the %s request to another node: %w", method, err)
	}
	if b, err = f(ctx, node, method, b); err != nil {
		return a, err
	}
	if b, err = decompress(b); err == nil {
		err = json.Unmarshal(b, &a)
	}
	if err != nil {
		return a, fmt.Errorf("cannot decode the response from %s to %s: %w", node, method, err)
	}
	return a, nil
}

// HandlerOf adapts a typed function to a Handler that decodes and encodes JSON, and compresses very large
// responses.
func HandlerOf[Q, A any](f func(context.Context, Q) (A, error)) Handler {
	return func(ctx context.Context, from string, request []byte) ([]byte, error) {
		var ask Q
		if err := json.Unmarshal(request, &ask); err != nil {
			return nil, fmt.Errorf("cannot decode the request from %s: %w", from, err)
		}
		a, err := f(ctx, ask)
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(a)
		if err != nil || len(b) <= maxUncompressed {
			return b, err
		}
		return compress(b)
	}
}

const (
	// maxUncompressed is the largest response that is sent uncompressed. The transport's limit is 16 MiB,
	// which a message to a long list can exceed. Smaller responses are never compressed, because older
	// versions cannot decompress them.
	maxUncompressed = 15 << 20
	// maxDecompressed limits the size of a decompressed response.
	maxDecompressed = 1 << 30
)

// gzipMagic starts every compressed response (RFC 1952, section 2.3.1), and never starts JSON.
const gzipMagic = "\x1f\x8b"

// compress returns b compressed with gzip.
func compress(b []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(b)
	if err = errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// decompress returns b decompressed, or unchanged if it is not gzip data.
func decompress(b []byte) ([]byte, error) {
	if !bytes.HasPrefix(b, []byte(gzipMagic)) {
		return b, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxDecompressed))
}
