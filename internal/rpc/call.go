package rpc

import "context"

// MERGED(call) describes the other members and the shard leaders to the subpackages of queue.

// CallFunc calls a method on another node, as cluster.Node.Call does.
type CallFunc func(ctx context.Context, node, method string, request []byte) ([]byte, error)
