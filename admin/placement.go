package admin

import (
	"context"
	"fmt"

	"quorumta/admin/api"
)

// cordon keeps a member from leading and delivering.
func (s *membershipManager) cordon(ctx context.Context, q *api.CordonRequest) (*api.Result, error) {
	return s.setCordoned(ctx, q.Node, true, "already cordoned")
}

// uncordon lets a member lead and deliver again.
func (s *membershipManager) uncordon(ctx context.Context, q *api.CordonRequest) (*api.Result, error) {
	return s.setCordoned(ctx, q.Node, false, "not cordoned")
}

// setCordoned cordons or uncordons a member. ifUnchanged is the reason to report if it was in that state already.
func (s *membershipManager) setCordoned(ctx context.Context, name string, cordoned bool, ifUnchanged string) (*api.Result, error) {
	unchanged := s.hasCurrentMap(ctx) && s.node.Map().Cordoned(name) == cordoned
	if err := s.checkMember(name); err != nil {
		return nil, err
	}
	if err := s.node.SetCordoned(ctx, name, cordoned); err != nil {
		return nil, err
	}
	if unchanged {
		return api.UnchangedResult(ifUnchanged), nil
	}
	s.hasCurrentMap(ctx) // so that the next status shows the change
	return api.ChangedResult(1), nil
}

// raiseReplicas raises the number of replicas of each shard.
func (s *membershipManager) raiseReplicas(ctx context.Context, q *api.ReplicasRequest) (*api.Result, error) {
	unchanged := s.hasCurrentMap(ctx) && s.node.Map().Replication == q.Count
	if err := s.node.RaiseReplicas(ctx, q.Count); err != nil {
		return nil, fmt.Errorf("cannot set the number of replicas: %w", err)
	}
	if unchanged {
		return api.UnchangedResult("already set to this number"), nil
	}
	s.hasCurrentMap(ctx) // so that the next status shows the change
	return api.ChangedResult(1), nil
}
