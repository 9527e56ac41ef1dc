// Package call describes the other members and the shard leaders to the subpackages of queue.
package call

import "context"

// Func calls a method on another node, as cluster.Node.Call does.
type Func func(ctx context.Context, node, method string, request []byte) ([]byte, error)
