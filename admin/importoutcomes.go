package admin

import (
	"context"
	"errors"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// planOutcomes returns the function that applies a request, or nil if that would change nothing. Outcomes change only a
// message in the state "restored", and the acceptance of a completed message is recorded only if the cluster lacks it.
func (s *importer) planOutcomes(ctx context.Context, q *api.ImportRequest) (apply func() error, err error) {
	id, events, err := decodeImport(q)
	if err != nil {
		return nil, err
	}
	if a, isCompleted := events[0].(*event.Accepted); isCompleted {
		freeID, err := s.queue.ImportID(ctx, id)
		if err != nil || freeID == "" {
			return nil, err
		}
		return func() error { return s.queue.ImportCompleted(ctx, id, a) }, nil
	}
	m, err := s.queue.QueuedMessage(ctx, id)
	if errors.Is(err, leader.ErrNotFound) {
		return nil, nil
	}
	if err != nil || !m.Suspended {
		return nil, err
	}
	changes := mailimport.MergeOutcomes(m, events)
	if len(changes) == 0 {
		return nil, nil
	}
	return func() error { return s.queue.ImportChanges(ctx, id, changes) }, nil
}

// checkOutcomes reports whether importOutcomes would change the message.
func (s *importer) checkOutcomes(ctx context.Context, q *api.ImportRequest) (*api.OutcomesCheck, error) {
	apply, err := s.planOutcomes(ctx, q)
	return &api.OutcomesCheck{Changes: apply != nil}, err
}

// importOutcomes records that recipients of a message have completed in a data directory.
func (s *importer) importOutcomes(ctx context.Context, q *api.ImportRequest) (*api.Result, error) {
	if actorName(ctx, q.By) == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	apply, err := s.planOutcomes(ctx, q)
	if err != nil {
		return nil, err
	}
	if apply == nil {
		return api.UnchangedResult("already up to date"), nil
	}
	return singleChangeResult(apply())
}
