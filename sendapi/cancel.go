package sendapi

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/queue"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
	"quorumta/queue/summary"
)

// cancelMessage handles MessageCancel: it removes a queued message. It is idempotent.
func (s *Server) cancelMessage(ctx context.Context, q *Cancel) (*Cancelled, error) {
	response, err := s.showMessage(ctx, &Show{ID: q.ID}) // finds only the caller's own messages
	if err != nil {
		return nil, err
	}
	if response.Message.State != "ended" {
		removal := queue.Change{Action: queue.ActionRemove, By: "application " + callerOf(ctx).application, Reason: "cancelled"}
		own := query.Selection{Scope: &syntax.Scope{Apps: []string{response.Message.Owner}}} // which spares blind copies
		_, err = s.o.Queue.ChangeOne(ctx, removal, response.Message.ID, own)
		if err != nil && !errors.Is(err, leader.ErrNotFound) {
			return nil, err
		}
		response, err = s.showMessage(ctx, &Show{ID: q.ID})
		if err != nil {
			return nil, err
		}
	}
	switch {
	case response.Message.State != "ended":
		return nil, apiErrorf(connect.CodeUnavailable, "the message is cancelled, but a delivery attempt is still in progress; retry the request to see who received it")
	case !slices.ContainsFunc(response.History, func(e Event) bool { return e.Event.Event == "removed" }):
		return nil, apiErrorf(connect.CodeFailedPrecondition, "the message cannot be cancelled because it has already left the queue; call MessageShow to see the outcome")
	}
	return &Cancelled{TooLate: possiblyDelivered(response.Recipients)}, nil
}

// possiblyDelivered returns the sorted recipients that received the message or may have, because an attempt is
// in doubt or unfinished.
func possiblyDelivered(recipients []api.RecipientState) []string {
	received := []string{}
	for _, r := range recipients {
		if r.State == summary.Delivered || r.AfterDelivery || r.MayBeDelivered {
			received = append(received, r.Address)
		}
	}
	slices.Sort(received)
	return slices.Compact(received)
}
