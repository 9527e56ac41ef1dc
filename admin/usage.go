package admin

import (
	"context"

	"quorumta/admin/api"
	"quorumta/queue/state"
)

// usage returns how much of its budget each class of shared state, and each application within it, uses.
func (s *statistics) usage(ctx context.Context, _ *struct{}) (*api.Usage, error) {
	s.queue.AwaitSettledEntries(ctx)
	keys, complete := s.queue.KeyUsage(ctx)
	out := &api.Usage{Enforced: true, Complete: complete && s.queue.EntriesLoaded()}
	for _, u := range s.queue.EntryUsage() {
		out.Budgets = append(out.Budgets, api.Budget{
			Class: u.Class.Budget().Name, Application: u.Application, Entries: u.Entries, Bytes: u.Bytes,
			FullestShardBytes: u.MaxShardBytes, ShardLimitBytes: u.Limit(),
		})
	}
	for _, u := range keys {
		out.Budgets = append(out.Budgets, api.Budget{
			Class: "idempotency-keys", Application: u.Application, Entries: int(u.Keys), Bytes: u.Keys * state.KeyCost,
			FullestShardBytes: u.MaxPerShard * state.KeyCost, ShardLimitBytes: state.KeyBudget,
		})
	}
	return out, nil
}
