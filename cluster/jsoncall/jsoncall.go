// Package jsoncall adds JSON encoding to RPCs between nodes, and remains only for programs that import it. This
// module declares each of its calls as an rpc.Method.
package jsoncall

import (
	"context"

	"quorumta/internal/system/rpc"
)

// Call runs an RPC method on any node, including this one.
type Call func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Do calls a method with a JSON request, and decodes the response into resp.
func (c Call) Do(ctx context.Context, node, method string, request, resp any) error {
	return rpc.Untyped(c)(ctx, node, method, request, resp)
}

// Handler adapts a typed function to an RPC handler. An empty request decodes as the zero value, and a very
// large response is compressed.
func Handler[Request, Response any](f func(context.Context, Request) (Response, error)) func(context.Context, string, []byte) ([]byte, error) {
	return rpc.NewHandler(f)
}
