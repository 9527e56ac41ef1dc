package admin

import (
	"context"
	"errors"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

// planOutcomes returns the events that apply the outcomes in a request to its message. There are none unless the
// message is in the state "restored".
func (s *Server) planOutcomes(ctx context.Context, q *api.ImportRequest) (mail.MessageID, []event.Event, error) {
	id, events, err := decodeImport(q)
	if err != nil {
		return "", nil, err
	}
	m, err := s.queue.QueuedMessage(ctx, id)
	if errors.Is(err, leader.ErrNotFound) {
		return id, nil, nil
	}
	if err != nil || !m.Suspended {
		return id, nil, err
	}
	return id, mailimport.MergeOutcomes(m, events), nil
}

// checkOutcomes reports whether importOutcomes would change the message.
func (s *Server) checkOutcomes(ctx context.Context, q *api.ImportRequest) (*api.OutcomesCheck, error) {
	_, changes, err := s.planOutcomes(ctx, q)
	return &api.OutcomesCheck{Changes: len(changes) > 0}, err
}

// importOutcomes drops those recipients of a restored message that have completed in a data directory.
func (s *Server) importOutcomes(ctx context.Context, q *api.ImportRequest) (*api.Result, error) {
	if actorName(ctx, q.By) == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	id, changes, err := s.planOutcomes(ctx, q)
	if err != nil {
		return nil, err
	}
	if len(changes) == 0 {
		return api.UnchangedResult("already up to date"), nil
	}
	return singleChangeResult(s.queue.ImportChanges(ctx, id, changes))
}
