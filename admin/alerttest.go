package admin

import (
	"context"

	"quorumta/admin/api"
)

// AlertTester sends a test notification. It returns an error if the request selects no channel.
type AlertTester func(context.Context, api.AlertTestRequest) (*api.AlertTest, error)

// SetAlertTester enables test notifications. Call it before Serve.
func (s *Server) SetAlertTester(t AlertTester) { s.alertTester = t }

// testAlert sends a test notification.
func (s *Server) testAlert(ctx context.Context, q *api.AlertTestRequest) (*api.AlertTest, error) {
	if s.alertTester == nil {
		return nil, failedPreconditionf("this node cannot send notifications")
	}
	result, err := s.alertTester(ctx, *q)
	if err != nil {
		return nil, failedPreconditionf("%w", err)
	}
	return result, nil
}
