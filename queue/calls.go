package queue

import (
	"context"
	"errors"
	"fmt"

	"quorumta/cluster"
	"quorumta/queue/call"
)

// Call sends an RPC to another node. It implements call.Members, and translates cluster.ErrNoMethod to
// call.ErrNoMethod because the subpackages do not import package cluster.
func (m *members) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	resp, err := m.clusterTransport.Call(ctx, node, method, request)
	if errors.Is(err, cluster.ErrNoMethod) {
		err = fmt.Errorf("%w%.0w", err, call.ErrNoMethod)
	}
	return resp, err
}
