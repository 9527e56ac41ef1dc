// Package call describes the other members and the shard leaders to the subpackages of queue.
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
