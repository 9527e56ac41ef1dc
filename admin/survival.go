package admin

import (
	"context"
	"math"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
)

// Survivor starts or ends survival mode on this node, for a valid request.
type Survivor func(context.Context, api.SurviveRequest) (*api.SurviveResponse, error)

// survive starts or ends survival mode on this node.
func (s *Server) survive(ctx context.Context, q *api.SurviveRequest) (*api.SurviveResponse, error) {
	switch {
	case q.End && q.LifeSeconds != 0:
		return nil, invalidArgumentf("a request that ends survival mode cannot have a duration")
	case !q.End && (q.LifeSeconds <= 0 || q.LifeSeconds > int64(math.MaxInt64/time.Second)):
		return nil, invalidArgumentf("survival mode needs a duration of at least one second, such as 3d")
	}
	request := *q
	request.By = actorName(ctx, q.By)
	response, err := s.survivor(ctx, request)
	if err != nil {
		return nil, api.NewError(connect.CodeFailedPrecondition, err)
	}
	return response, nil
}
