package admin

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
)

// reload reloads this node's configuration.
func (s *Server) reload(ctx context.Context, q *api.ReloadRequest) (*api.ReloadResponse, error) {
	result, err := s.reloadNode(ctx, *q)
	if err != nil && ctx.Err() == nil {
		return nil, api.NewError(connect.CodeFailedPrecondition, fmt.Errorf("the reload failed, and the node keeps its previous configuration: %w", err))
	}
	return result, err
}

// briefSyncTimeout limits the wait of hasCurrentMap.
const briefSyncTimeout = time.Second

// hasCurrentMap is like syncMap for a request that is sent to the control group in any case. If it returns false,
// the request must be reported as a change.
func (s *clusterView) hasCurrentMap(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, briefSyncTimeout)
	defer cancel()
	return s.syncMap(ctx) == nil
}

// startCheckWait limits the wait of statusAfterStartCheck, and startCheckPause separates its attempts.
const (
	startCheckWait  = 20 * time.Second
	startCheckPause = 100 * time.Millisecond
)

// statusAfterStartCheck returns the cluster's status once the named node knows whether it could start again, or
// after startCheckWait.
func (s *StatusReporter) statusAfterStartCheck(ctx context.Context, name string) (*api.Status, error) {
	for deadline := time.Now().Add(startCheckWait); ; {
		status, err := s.status(ctx, nil)
		if err != nil {
			return nil, err
		}
		if _, pending := status.RestartObstacle(name); !pending || time.Now().After(deadline) {
			return status, nil
		}
		select {
		case <-time.After(startCheckPause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
