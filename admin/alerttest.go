package admin

import (
	"context"

	"quorumta/admin/api"
)

// AlertTester sends a test notification. It returns an error if the request selects no channel.
type AlertTester func(context.Context, api.AlertTestRequest) (*api.AlertTest, error)

// testAlert sends a test notification.
func (s *Server) testAlert(ctx context.Context, q *api.AlertTestRequest) (*api.AlertTest, error) {
	result, err := s.alertTester(ctx, *q)
	if err != nil {
		return nil, failedPreconditionf("%w", err)
	}
	return result, nil
}
