// Package call implements JSON RPC between the queues of a cluster. Content and proposals use their own
// encodings. The package has no state.
package call

import (
	"context"
	"errors"

	"quorumta/cluster/jsoncall"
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
	err := jsoncall.Call(f).Do(ctx, node, method, request, &a)
	return a, err
}

// HandlerOf adapts a typed function to a Handler that decodes and encodes JSON, and compresses very large
// responses.
func HandlerOf[Q, A any](f func(context.Context, Q) (A, error)) Handler {
	return jsoncall.Handler(f)
}
