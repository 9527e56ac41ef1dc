package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// deadLetterRetention returns how long a dead letter is retained. Unlike contentRetention, it does not depend on
// free disk space.
func (q *Queue) deadLetterRetention() time.Duration { return q.retention().Undelivered }

// linkReports records the IDs of a group's DSNs in its events, and whether a failed message is retained.
func (q *Queue) linkReports(g event.Group) event.Group {
	periods := q.retention()
	return event.WithKeepFailed(event.LinkReports(g, periods.Undelivered > 0), periods.Failed > 0)
}

// newLeaderTask returns the background work of a shard's active leader.
func (q *Queue) newLeaderTask() func(context.Context, *leader.Leader) {
	sweeper := newDeadLetterSweeper(sweeperOptions{
		Replicas:        &q.shards,
		Clock:           q.clock,
		Retention:       func() time.Duration { return q.expiryAges().Undelivered },
		IsTrustedClient: func(ip string) bool { return q.o.IsTrustedClient == nil || q.o.IsTrustedClient(ip) },
		Log:             q.o.Log,
		Meter:           q.o.Meter,
	})
	return func(ctx context.Context, l *leader.Leader) {
		var tasks sync.WaitGroup
		tasks.Go(func() { sweeper.Run(ctx, l) })
		tasks.Go(func() { q.archiveTotalsLoop(ctx, l.Shard()) })
		tasks.Go(func() { q.discardFailedLoop(ctx, l) })
		l.Run(ctx)
		tasks.Wait()
	}
}

// IsOwnMail reports whether a message comes from one of our clients or from the relay itself. Messages from before format
// version 13 do not record that, so the client's address counts too.
func (q *Queue) IsOwnMail(accepted *event.Accepted) bool {
	return accepted.OwnClient || accepted.Client.Login != "" || accepted.Client.IP == "" ||
		q.o.IsTrustedClient == nil || q.o.IsTrustedClient(accepted.Client.IP)
}

// DeadLetterExpiry returns when a dead letter is deleted, or the zero time while one of its bounces is queued.
func (q *Queue) DeadLetterExpiry(u *state.Undelivered) time.Time {
	if u.Waiting > 0 {
		return time.Time{}
	}
	return u.Since.Add(q.deadLetterRetention())
}

// Undelivered returns the record of a message that is retained because its sender has not been told about a
// failure, or nil if it has none.
func (q *Queue) Undelivered(ctx context.Context, id mail.MessageID) (*state.Undelivered, error) {
	page, _, err := q.queries.Retained(ctx, id.Shard(), query.RetainedQuery{ID: id, Only: query.FailedRecipients}, query.RetainedCursor{})
	if err != nil || len(page.Messages) == 0 {
		return nil, err
	}
	return page.Messages[0].Undelivered, nil
}

// EachRetained calls f with the selected messages, a page of one shard at a time. A shard is abandoned if f fails
// or the shard has no leader; the other shards continue.
func (q *Queue) EachRetained(ctx context.Context, s query.RetainedQuery, f func(page []query.Retained) error) error {
	shards := q.members.Shards()
	if len(shards) == 0 {
		return query.ErrNoMap
	}
	var errs []error
	for _, shard := range shards {
		if s.ID == "" || s.ID.Shard() == shard {
			errs = append(errs, q.eachRetainedIn(ctx, shard, s, f))
		}
	}
	return errors.Join(errs...)
}

// eachRetainedIn is EachRetained for one shard.
func (q *Queue) eachRetainedIn(ctx context.Context, shard uint16, s query.RetainedQuery, f func([]query.Retained) error) error {
	for after := new(query.RetainedCursor); after != nil; {
		var page query.RetainedPage
		err := q.retryWhileStale(ctx, func() ([]uint16, error) {
			result, isStale, err := q.queries.Retained(ctx, shard, s, *after)
			if isStale {
				return []uint16{shard}, err
			}
			page = result
			return nil, err
		})
		err = errors.Join(err, ctx.Err())
		if err != nil {
			return err
		}
		if err := f(page.Messages); err != nil {
			return err
		}
		after = page.Next
	}
	return nil
}

// Dismiss ends the retention of a dead letter at an operator's request, for all recipients if recipients is empty. It
// returns ErrNotFound if the message is not retained as one; the other errors are those of ApplyAction.
func (q *Queue) Dismiss(ctx context.Context, id mail.MessageID, recipients []uint32, by, reason string) error {
	g := event.Group{ID: id, Events: []event.Event{&event.Dismissed{By: by, Recorded: true, Reason: reason, Recipients: recipients}}}
	if err := errors.Join(q.checkShardExists(id), q.checkFormatVersion(g)); err != nil {
		return err
	}
	result, outcomeUnknown, err := q.proposeOperation(ctx, g)
	if err != nil {
		return markOutcomeUnknown(err, outcomeUnknown)
	}
	// After an unknown outcome, an earlier try may already have dismissed the message.
	if !result.OK() && !outcomeUnknown {
		return fmt.Errorf("%w among the dead letters: %s", leader.ErrNotFound, id)
	}
	q.o.Log.Info("dismissed a dead letter", "id", id, "by", by)
	return nil
}
