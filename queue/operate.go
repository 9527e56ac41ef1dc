package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

// Selection chooses open messages. Zero fields do not narrow it.
type Selection = query.Selection

// Page is one page of a list.
type Page = query.Page

// Totals are the counts over all shards.
type Totals = query.Totals

// State is the state of an open message at the time now: "held", "in_flight"
// (an attempt is under way), "due" or "deferred".
func State(m *state.Message, now time.Time) string { return query.State(m, now) }

// List lists the chosen messages in order of id, after the cursor.
func (q *Queue) List(ctx context.Context, s Selection, cursor string, limit int) (Page, error) {
	return q.queries.List(ctx, s, cursor, limit)
}

// Count counts the open messages of all shards.
func (q *Queue) Count(ctx context.Context) (Totals, error) { return q.queries.Count(ctx) }

// Chosen are the counts of chosen messages.
type Chosen = query.Chosen

// AgeGroup is a domain, a host or a sender, and the ages of what waits for it.
type AgeGroup = query.Group

// AgeBounds are the ages up to which recipients are counted together.
func AgeBounds() []time.Duration { return query.AgeBounds[:] }

// CountChosen counts the chosen messages of all shards and, unless by is "", their open recipients
// by age and by "domain", "host" (the one tried last) or "sender".
func (q *Queue) CountChosen(ctx context.Context, s Selection, by string) (Chosen, error) {
	return q.queries.CountChosen(ctx, s, by)
}

// Show reads a message and its history; the message is nil once it has ended.
// It fails with ErrNotFound.
func (q *Queue) Show(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error) {
	if err := q.exists(id); err != nil {
		return nil, nil, err
	}
	m, history, err := q.queries.Show(ctx, id)
	if err == nil && m == nil && len(history) == 0 {
		err = fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	return m, history, err
}

// exists fails with ErrNotFound for an id of a shard that there is not, or not
// any more.
func (q *Queue) exists(id mail.MessageID) error {
	if !slices.Contains(q.members.Shards(), id.Shard()) {
		return fmt.Errorf("%w: %s: the cluster has no shard %d", ErrNotFound, id, id.Shard())
	}
	return nil
}

// Events calls f for the history of all messages, or of one: by shard, first
// those that have ended, by day, then the open ones, each sort by id. With
// follow, it goes on with what is folded from then on, in log order per shard,
// until ctx ends (nil) or f returns false. A reader that is too slow to follow
// gets an error that says so.
func (q *Queue) Events(ctx context.Context, id mail.MessageID, follow bool, f func(state.Record) bool) error {
	return q.queries.Events(ctx, id, follow, f)
}

// Search is what was found, newest first.
type Search = query.Search

// Search looks for messages, open and ended, below the cursor ("" for the newest). It takes some
// seconds at most: the cursor goes on from there.
func (q *Queue) Search(ctx context.Context, what words.Query, cursor string, limit int) (Search, error) {
	return q.queries.Search(ctx, what, cursor, limit)
}

// Follow calls f for what happens from now on, until ctx ends (nil) or f returns false. A reader
// that is too slow gets an error that says so.
func (q *Queue) Follow(ctx context.Context, f func(state.Record) bool) error {
	return q.queries.Follow(ctx, f)
}

// Backlog is what waits for the recipients of a domain.
type Backlog = query.Backlog

// Backlog lists the domains for whose recipients mail waits, those with the most first, as of a
// time. missing says what did not answer.
func (q *Queue) Backlog(ctx context.Context) (domains []Backlog, asOf time.Time, missing []string, err error) {
	return q.queries.Backlog(ctx)
}

// Outcomes asks what attempts came to, and Counted is that.
type (
	Outcomes = query.Outcomes
	Counted  = query.Counted
)

// Outcomes counts what attempts came to, by hour and by domain.
func (q *Queue) Outcomes(ctx context.Context, ask Outcomes) (Counted, error) {
	return q.queries.Outcomes(ctx, ask)
}

// Act is what an operator does to a message.
type Act string

// The acts.
const (
	ActHold    Act = "hold"
	ActRelease Act = "release"
	ActRetry   Act = "retry"
	ActRemove  Act = "remove"
	// ActResume lets a message go on that waits because it was restored.
	ActResume Act = "resume"
)

const (
	// actTime bounds how long an act is tried for.
	actTime = 30 * time.Second
	// actPage is how many messages OperateAll takes at a time.
	actPage = batch.MostGroups
)

// events are what the act puts on record.
func (a Act) events(by, why string) ([]event.Event, error) {
	switch a {
	case ActHold:
		return []event.Event{&event.Held{By: by, Why: why}}, nil
	case ActRelease:
		return []event.Event{&event.Released{By: by}}, nil
	case ActRetry:
		return []event.Event{&event.Retried{By: by}}, nil
	case ActRemove:
		return []event.Event{&event.Removed{By: by, Why: why}}, nil
	case ActResume:
		return []event.Event{&event.Resumed{By: by}}, nil
	}
	return nil, fmt.Errorf("unknown operation %q", a)
}

// Operate does the act to a message, and records by whom and why. It returns nil as well where
// there is nothing to do, as for a hold of a message that is held. It fails with ErrNotFound
// for a message that is not open, and with ErrUnavailable if the shard does not answer.
func (q *Queue) Operate(ctx context.Context, act Act, id mail.MessageID, by, why string) error {
	events, err := act.events(by, why)
	if err != nil {
		return err
	}
	if err := q.exists(id); err != nil {
		return err
	}
	return q.operate(ctx, event.Group{ID: id, Events: events}, false)
}

// Reroute has a message go to these hosts instead of where the routers send it, and records that.
// Without hosts the routers decide again. It fails as Operate does.
func (q *Queue) Reroute(ctx context.Context, id mail.MessageID, hosts []string, by, why string) error {
	if err := q.exists(id); err != nil {
		return err
	}
	return q.operate(ctx, event.Group{ID: id, Events: rerouted(hosts, by, why)}, false)
}

// RerouteAll reroutes all messages of the selection, and returns how many they were.
func (q *Queue) RerouteAll(ctx context.Context, s Selection, hosts []string, by, why string) (int, error) {
	return q.operateAll(ctx, s, rerouted(hosts, by, why))
}

func rerouted(hosts []string, by, why string) []event.Event {
	return []event.Event{&event.Rerouted{By: by, Hosts: hosts, Why: why}}
}

// operate records an act, which is a group of one event. tried says that the caller has tried
// before, with an unknown outcome.
func (q *Queue) operate(ctx context.Context, g event.Group, tried bool) error {
	began := q.clock.Now()
	if err := q.mayPropose(g); err != nil {
		return err
	}
	shard := g.ID.Shard()
	result, unknown, err := q.persist(ctx, shard, func(ctx context.Context) batch.Verdict { return q.shards.Propose(ctx, shard, g) })
	switch {
	case err != nil:
		return err
	case result.OK(), result == state.Stale:
		return nil
	case result == state.Unknown && (unknown || tried):
		return q.concluded(ctx, g.ID, g.Events[0], began)
	case result == state.Unknown:
		return fmt.Errorf("%w in the queue: %s", ErrNotFound, g.ID)
	}
	return fmt.Errorf("the shard rejected the operation on %s with result %d", g.ID, result)
}

// persist calls propose until it gives a definite result. unknown says that one of the tries
// before that may have been committed as well.
func (q *Queue) persist(ctx context.Context, shard uint16, propose func(context.Context) batch.Verdict) (result state.Result, unknown bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, actTime)
	defer cancel()
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		v := propose(ctx)
		if v.Definite() {
			return v.Result, unknown, nil
		}
		unknown = unknown || !v.NotProposed()
		if !clock.Pause(ctx, wait) {
			return 0, unknown, fmt.Errorf("%w: shard %d is not responding: %w", ErrUnavailable, shard, v.Error())
		}
	}
}

// OperateAll does the act to all messages of the selection, and returns how many they were.
func (q *Queue) OperateAll(ctx context.Context, act Act, s Selection, by, why string) (int, error) {
	events, err := act.events(by, why)
	if err != nil {
		return 0, err
	}
	return q.operateAll(ctx, s, events)
}

func (q *Queue) operateAll(ctx context.Context, s Selection, events []event.Event) (int, error) {
	if err := q.mayPropose(event.Group{Events: events}); err != nil {
		return 0, err
	}
	done, cursor := 0, ""
	failed := map[uint16]error{} // what the shards say that do not answer; the others go on
	for {
		page, err := q.List(ctx, s, cursor, actPage)
		if err != nil {
			return done, errors.Join(err, errors.Join(slices.Collect(maps.Values(failed))...))
		}
		byShard := map[uint16][]event.Group{}
		for _, m := range page.Messages {
			id := m.Accepted.ID
			byShard[id.Shard()] = append(byShard[id.Shard()], event.Group{ID: id, Events: events})
		}
		for shard, groups := range byShard {
			if failed[shard] != nil {
				continue
			}
			n, err := q.operatePage(ctx, shard, groups)
			done += n
			if err != nil {
				failed[shard] = err
			}
		}
		if cursor = page.Cursor; cursor == "" {
			return done, errors.Join(slices.Collect(maps.Values(failed))...)
		}
	}
}

// operatePage does an act to some messages of one shard together. Where the outcome is not
// known, it tries again one by one.
func (q *Queue) operatePage(ctx context.Context, shard uint16, groups []event.Group) (int, error) {
	done := 0
	for i, v := range q.shards.proposeAll(ctx, shard, groups) {
		if !v.Definite() {
			err := q.operate(ctx, groups[i], !v.NotProposed())
			if errors.Is(err, ErrNotFound) {
				continue // it has ended by itself
			}
			if err != nil {
				return done, err
			}
			done++
		} else if v.Result.OK() {
			done++
		}
	}
	return done, nil
}
