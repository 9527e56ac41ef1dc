// Package call describes the other members and the shard leaders to the subpackages of queue. Do and HandlerOf
// remain for programs that import them; this module declares each of its calls as an rpc.Method.
package call

import (
	"context"

	"quorumta/internal/system/rpc"
)

// Func calls a method on another node, as cluster.Node.Call does.
type Func func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Handler serves an RPC, as cluster.Handler does.
type Handler = func(ctx context.Context, from string, request []byte) ([]byte, error)

// ErrNoMethod means that the remote node's version does not have the method.
var ErrNoMethod = rpc.ErrNoMethod

// Do calls a method on another node, with a JSON request and response.
func Do[Q, A any](ctx context.Context, f Func, node, method string, request Q) (A, error) {
	return rpc.Method[Q, A](method).Call(ctx, f, node, request)
}

// HandlerOf adapts a typed function to a Handler that decodes and encodes JSON, and compresses very large
// responses.
func HandlerOf[Q, A any](f func(context.Context, Q) (A, error)) Handler {
	return rpc.NewHandler(f)
}
