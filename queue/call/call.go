// Package call encodes the small calls between the queues of a cluster as
// JSON. Content and proposals do not go this way.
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

// Func runs a method on another node: cluster.Node's Call.
type Func func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Handler answers a call: cluster.Handler.
type Handler = func(ctx context.Context, from string, request []byte) ([]byte, error)

// ErrNoMethod: the node runs a program that does not know the method.
var ErrNoMethod = errors.New("the node does not support this RPC; it may be running an older version")

// Do calls a method of another node.
func Do[Q, A any](ctx context.Context, f Func, node, method string, request Q) (A, error) {
	var a A
	b, err := json.Marshal(request)
	if err != nil {
		return a, fmt.Errorf("encode the %s request: %w", method, err)
	}
	if b, err = f(ctx, node, method, b); err != nil {
		return a, err
	}
	if b, err = unpack(b); err == nil {
		err = json.Unmarshal(b, &a)
	}
	if err != nil {
		return a, fmt.Errorf("decode the response from %s to %s: %w", node, method, err)
	}
	return a, nil
}

// HandlerOf makes a handler of a function.
func HandlerOf[Q, A any](f func(context.Context, Q) (A, error)) Handler {
	return func(ctx context.Context, from string, request []byte) ([]byte, error) {
		var ask Q
		if err := json.Unmarshal(request, &ask); err != nil {
			return nil, fmt.Errorf("decode the request from %s: %w", from, err)
		}
		a, err := f(ctx, ask)
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(a)
		if err != nil || len(b) <= mostPlain {
			return b, err
		}
		return pack(b)
	}
}

const (
	// mostPlain is the longest answer that goes as it is. The cluster carries 16 MiB,
	// and a message to a long list is more: such answers are compressed. Shorter ones
	// are not, for older programs do not know it.
	mostPlain = 15 << 20
	// mostPacked bounds what becomes of one.
	mostPacked = 1 << 30
)

// gzipped is how compressed answers begin, and JSON does not (RFC 1952, section
// 2.3.1).
const gzipped = "\x1f\x8b"

func pack(b []byte) ([]byte, error) {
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

func unpack(b []byte) ([]byte, error) {
	if !bytes.HasPrefix(b, []byte(gzipped)) {
		return b, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, mostPacked))
}
