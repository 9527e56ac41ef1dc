package queue

import (
	"context"
	"errors"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// ErrUnlocated means that an action on the mail for a next hop has finished, but could not test all recipients.
var ErrUnlocated = errors.New("the command may have missed mail, because routing or DNS lookups have failed or taken too long " +
	"for some recipients; repeat it later, or select the mail by domain")

// TargetOf returns the recipients of a message that pass the filters and the scope of s. Its errors are those of
// Queued.
func (q *Queue) TargetOf(ctx context.Context, id mail.MessageID, s query.Selection) (query.Target, error) {
	selector, err := q.queries.NewRecipientSelector(s)
	if err != nil {
		return query.Target{}, err
	}
	m, err := q.QueuedMessage(ctx, id)
	if err != nil {
		return query.Target{}, err
	}
	var history []state.Record
	if selector.NeedsHistory() {
		history, err = q.currentHistory(ctx, id)
		if err != nil {
			return query.Target{}, err
		}
	}
	t := selector.Select(m, history, q.clock.Now())
	if t.Message == nil {
		return t, fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	}
	return t, nil
}

// EachTarget is like EachSelected, but also passes the selected recipients of each message. If nothing else has
// failed, it returns ErrUnlocated if the selection may have missed mail.
func (q *Queue) EachTarget(ctx context.Context, s query.Selection, f func(shard uint16, page []query.Target) error) error {
	selector, err := q.queries.NewRecipientSelector(s)
	if err != nil {
		return err
	}
	unlocated, err := q.eachSelected(ctx, s, func(shard uint16, page []*state.Message) (err error) {
		var targets []query.Target
		for _, m := range page {
			var history []state.Record
			if len(m.Recipients) > 1 && selector.NeedsHistory() {
				history, err = q.currentHistory(ctx, m.Accepted.ID)
				if err != nil {
					return err
				}
			}
			if t := selector.Select(m, history, q.clock.Now()); t.Message != nil {
				targets = append(targets, t)
			}
		}
		return f(shard, targets)
	})
	if err == nil && (unlocated || selector.HasUnknownNextHop()) {
		return ErrUnlocated
	}
	return err
}

// currentHistory returns a message's history, which is never nil, as its shard's leader has it.
func (q *Queue) currentHistory(ctx context.Context, id mail.MessageID) (history []state.Record, err error) {
	err = q.retryWhileMessageStale(ctx, id, func() (stale bool, err error) {
		history, stale, err = q.queries.History(ctx, id)
		return stale, err
	})
	return append([]state.Record{}, history...), err
}
