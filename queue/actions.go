package queue

import (
	"context"
	"fmt"
	"time"

	"quorumta/cluster/group"
	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// List returns a page of the selected messages, in ID order, starting after the cursor.
func (q *Queue) List(ctx context.Context, s query.Selection, cursor string, limit int) (query.Page, error) {
	return q.queries.List(ctx, s, cursor, limit)
}

// Count counts the queued messages of all shards.
func (q *Queue) Count(ctx context.Context) (query.Totals, error) { return q.queries.Count(ctx) }

// AgeBounds returns the upper bounds of the age histogram's buckets.
func AgeBounds() []time.Duration { return query.AgeBounds[:] }

// CountSelected counts the selected messages of all shards. Unless by is "", it also counts their queued
// recipients by age and by "domain", "host" (the last one tried), "sender" or "application".
func (q *Queue) CountSelected(ctx context.Context, s query.Selection, groupBy string) (query.SelectionCounts, error) {
	return q.queries.CountSelected(ctx, s, groupBy)
}

// Lookup returns a message and its history. The message is nil if it has completed. stale is set if they come from a
// replica that may be out of date. If such a replica lacks the message, Lookup waits briefly for a leader, and then
// returns ErrUnavailable. It returns ErrNotFound only if the leader has neither the message nor its history.
func (q *Queue) Lookup(ctx context.Context, id mail.MessageID) (m *state.Message, history []state.Record, stale bool, err error) {
	err = q.retryWhileMessageStale(ctx, id, func() (bool, error) {
		var err error
		m, history, stale, err = q.queries.Show(ctx, id)
		return stale && m == nil && len(history) == 0, err
	})
	if err == nil && m == nil && len(history) == 0 {
		err = NotFoundError(id, stale)
	}
	q.decryptPrivateFields(m, history)
	return m, history, stale, err
}

// Show is Lookup for callers that can use an outdated result, for example because they need only the envelope.
func (q *Queue) Show(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error) {
	m, history, _, err := q.Lookup(ctx, id)
	return m, history, err
}

// showCurrent is Lookup for callers that act on the message's state. It returns ErrUnavailable instead of a stale result.
func (q *Queue) showCurrent(ctx context.Context, id mail.MessageID) (m *state.Message, history []state.Record, err error) {
	err = q.retryWhileMessageStale(ctx, id, func() (stale bool, err error) {
		m, history, stale, err = q.Lookup(ctx, id)
		return stale, err
	})
	return m, history, err
}

// EachRecord calls f for each history record of one message, or of all messages if id is "". Within each shard,
// completed messages come first, by day, and then queued ones, each in ID order. With follow it continues with
// new records, in log order per shard, until ctx ends (it then returns nil) or f returns false. It returns an
// error if f falls too far behind.
func (q *Queue) EachRecord(ctx context.Context, id mail.MessageID, follow bool, f func(state.Record) bool) error {
	return q.queries.EachRecord(ctx, id, follow, f)
}

// Search returns queued and completed messages that match the query, starting below the cursor ("" for the
// newest). It returns within a few seconds; the result's cursor continues the search.
func (q *Queue) Search(ctx context.Context, terms syntax.Query, cursor string, limit int) (query.SearchResult, error) {
	return q.queries.Search(ctx, terms, cursor, limit)
}

// Follow calls f for each new history record until ctx ends (it then returns nil) or f returns false. It
// returns an error if f falls too far behind.
func (q *Queue) Follow(ctx context.Context, f func(state.Record) bool) error {
	return q.queries.Follow(ctx, f)
}

// Backlog returns the domains with queued mail, largest backlog first, and the time of the measurement.
// missing describes the sources that did not respond.
func (q *Queue) Backlog(ctx context.Context) (domains []query.Backlog, asOf time.Time, missing []string, err error) {
	return q.queries.Backlog(ctx)
}

// AttemptStats counts the outcomes of delivery attempts, by hour and by domain.
func (q *Queue) AttemptStats(ctx context.Context, req query.AttemptStatsQuery) (query.AttemptStats, error) {
	return q.queries.AttemptStats(ctx, req)
}

// Action is an operation that an operator performs on a message.
type Action string

// The operations.
const (
	ActionHold    Action = "hold"
	ActionRelease Action = "release"
	ActionRetry   Action = "retry"
	ActionRemove  Action = "remove"
	// ActionResume releases a message that was suspended when a backup was restored.
	ActionResume Action = "resume"
	// ActionReroute sends a message to Change.Hosts.
	ActionReroute Action = "reroute"
)

const (
	// operationTimeout limits how long an operation is retried.
	operationTimeout = 30 * time.Second
	// leaderTimeout is how long an operation waits for an election before it concludes that the shard has no
	// quorum.
	leaderTimeout = 5 * time.Second
	// operationPageSize is how many messages of a shard ChangeAll handles at a time.
	operationPageSize = batch.MaxGroups
)

// ApplyAction performs an operation on a message and records the operator and the reason. An operation that
// changes nothing, such as holding a held message, succeeds. ApplyAction returns ErrNotFound if the message is not
// queued, and ErrUnavailable if the shard does not respond. The error also matches group.ErrUnknownOutcome
// if the operation was proposed and may still take effect.
func (q *Queue) ApplyAction(ctx context.Context, action Action, id mail.MessageID, by, reason string) error {
	events, err := Change{Action: action, By: by, Reason: reason}.events()
	if err != nil {
		return err
	}
	if err := q.checkShardExists(id); err != nil {
		return err
	}
	return q.commitOperation(ctx, event.Group{ID: id, Events: events})
}

// ApplyActionToAll performs an operation on all selected messages and returns how many it changed.
func (q *Queue) ApplyActionToAll(ctx context.Context, action Action, s query.Selection, by, reason string) (int, error) {
	return q.countChanged(ctx, Change{Action: action, By: by, Reason: reason}, s)
}

// Reroute sends a message to the given hosts instead of those that the routers choose. An empty list restores
// normal routing. The errors are those of ApplyAction.
func (q *Queue) Reroute(ctx context.Context, id mail.MessageID, hosts []string, by, reason string) error {
	if err := q.checkShardExists(id); err != nil {
		return err
	}
	return q.commitOperation(ctx, event.Group{ID: id, Events: []event.Event{&event.Rerouted{By: by, Hosts: hosts, Reason: reason}}})
}

// countChanged is ChangeAll for callers that need only the number of changed messages.
func (q *Queue) countChanged(ctx context.Context, c Change, s query.Selection) (n int, err error) {
	err = q.ChangeAll(ctx, c, s, func(e Effect) {
		if e.SkipReason == "" && !e.OutcomeUnknown {
			n++
		}
	})
	return n, err
}

// commitOperation proposes an operation, a group with one event, until its result is known.
func (q *Queue) commitOperation(ctx context.Context, g event.Group) error {
	_, err := q.commitChange(ctx, g, false)
	return err
}

// commitChange is commitOperation, and also reports whether the message changed. alreadyProposed means that an earlier
// proposal by the caller had an unknown outcome.
func (q *Queue) commitChange(ctx context.Context, g event.Group, alreadyProposed bool) (changed bool, err error) {
	start := q.clock.Now()
	if err := q.checkFormatVersion(g); err != nil {
		return false, err
	}
	result, outcomeUnknown, err := q.proposeOperation(ctx, g)
	outcomeUnknown = outcomeUnknown || alreadyProposed
	switch {
	case err != nil:
		return false, markOutcomeUnknown(err, outcomeUnknown)
	case result.OK(), result == state.Stale: // an earlier proposal may be why this one had no effect
		return result.OK() || outcomeUnknown, nil
	case result == state.UnknownMessage && outcomeUnknown:
		err := q.confirmFromHistory(ctx, g.ID, g.Events[0], start)
		return err == nil, err
	case result == state.UnknownMessage:
		return false, fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, g.ID)
	}
	return false, fmt.Errorf("the queue did not apply the change to message %s (result %q); check the message with quorumta queue show, then try again", g.ID, result)
}

// markOutcomeUnknown makes an error match group.ErrUnknownOutcome if a proposal may have been committed, or may
// still be.
func markOutcomeUnknown(err error, outcomeUnknown bool) error {
	if err == nil || !outcomeUnknown {
		return err
	}
	return errutil.Mark(err, group.ErrUnknownOutcome)
}

// proposeOperation is proposeUntilDefinite for a group about a message.
func (q *Queue) proposeOperation(ctx context.Context, g event.Group) (result state.Result, outcomeUnknown bool, err error) {
	if err := checkSize(g); err != nil {
		return 0, false, err
	}
	shard := g.ID.Shard()
	return q.proposeUntilDefinite(ctx, shard, func(ctx context.Context) batch.Verdict { return q.shards.Propose(ctx, shard, g) })
}

// proposeUntilDefinite calls propose, with backoff, until it returns a definite result, operationTimeout
// passes or the shard stays without a leader. outcomeUnknown is true if an earlier try may also have been committed.
func (q *Queue) proposeUntilDefinite(
	ctx context.Context, shard uint16, propose func(context.Context) batch.Verdict,
) (result state.Result, outcomeUnknown bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	backoff := batch.RetryBackoff()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		v := propose(ctx)
		if v.IsDefinite() {
			return v.Result, outcomeUnknown, nil
		}
		outcomeUnknown = outcomeUnknown || !v.NotProposed()
		if !timeutil.Sleep(ctx, wait) {
			return 0, outcomeUnknown, fmt.Errorf("%w: shard %d is not responding: %w", intake.ErrUnavailable, shard, v.Error())
		}
		if err := q.awaitLeader(ctx, shard); err != nil {
			return 0, outcomeUnknown, err
		}
	}
}

// awaitLeader waits up to leaderTimeout for the shard to have a leader. It returns ErrUnavailable if none
// appears.
func (q *Queue) awaitLeader(ctx context.Context, shard uint16) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for q.members.Leader(shard) == "" {
		if !timeutil.Sleep(ctx, 20*time.Millisecond) {
			return noLeaderError(shard)
		}
	}
	return nil
}
