package rpc

import "context"

// CallFunc calls a method on another node, as cluster.Node.Call does.
type CallFunc func(ctx context.Context, node, method string, request []byte) ([]byte, error)
