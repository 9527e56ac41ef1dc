package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
)

// LocalNode gives the server access to the node that it runs in. Set all of its fields or none.
type LocalNode struct {
	// Reload reloads the node's configuration.
	Reload func(context.Context, api.ReloadRequest) (*api.ReloadResponse, error)
	// SyncMap waits until the node's cluster map includes every change that was committed before the call.
	SyncMap func(context.Context) error
	// NewClientExaminer returns the examiner for one list of clients.
	NewClientExaminer func() ClientExaminer
}

// SetLocalNode must be called before Serve.
func (s *Server) SetLocalNode(n LocalNode) { s.local = n }

// reload reloads this node's configuration.
func (s *Server) reload(ctx context.Context, q *api.ReloadRequest) (*api.ReloadResponse, error) {
	if s.local.Reload == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this node cannot reload its configuration"))
	}
	result, err := s.local.Reload(ctx, *q)
	if err != nil && ctx.Err() == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf("the reload failed, and the node keeps its previous configuration: %w", err))
	}
	return result, err
}

// syncMap makes this node's cluster map usable as evidence that a request needs no change. It fails without a
// quorum.
func (s *Server) syncMap(ctx context.Context) error {
	if s.local.SyncMap == nil {
		return nil
	}
	return s.local.SyncMap(ctx)
}

// briefSyncTimeout limits the wait of hasCurrentMap.
const briefSyncTimeout = time.Second

// hasCurrentMap is like syncMap for a request that is sent to the control group in any case. If it returns false,
// the request must be reported as a change.
func (s *Server) hasCurrentMap(ctx context.Context) bool {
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
func (s *Server) statusAfterStartCheck(ctx context.Context, name string) (*api.Status, error) {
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
