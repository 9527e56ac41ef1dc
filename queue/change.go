package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Change is an operator's change to queued messages.
type Change struct {
	Act Action
	// Hosts are the next hops for ActionReroute. An empty list restores normal routing.
	Hosts      []string
	By, Reason string
	// DryRun reports the effects without changing anything.
	DryRun bool
	// KeepQuarantine, if set, selects the messages in which ActionRelease leaves the holds of policy rules in place.
	KeepQuarantine func(*state.Message) bool
}

// Effect is what a Change did to one message. The message was changed unless Skipped or Unknown is set.
type Effect struct {
	ID mail.MessageID
	// Message is the message before the change. It is nil if it was named by ID and did not have to be read.
	Message *state.Message
	// Skipped is why the message was left as it was.
	Skipped string
	// Unknown is set if the change may have been applied, or may still be.
	Unknown bool
}

// Reasons for skipping a message that apply to every kind of change.
const (
	SkippedGone   = "no longer in the queue"
	SkippedFailed = "not attempted because of an error"
)

// SkippedQuarantined is the reason for skipping a message that has only the holds that Change.KeepQuarantine keeps.
const SkippedQuarantined = "held by a policy rule, which you may not override"

// keepsQuarantine reports whether c releases m without the recipients that policy rules hold.
func (c Change) keepsQuarantine(m *state.Message) bool {
	return c.Act == ActionRelease && c.KeepQuarantine != nil && c.KeepQuarantine(m)
}

// eventsFor adapts the result of events to one message.
func (c Change) eventsFor(m *state.Message, events []event.Event) []event.Event {
	if c.keepsQuarantine(m) {
		return []event.Event{&event.Released{By: c.By, Own: true}}
	}
	return events
}

// events returns the events that record the change.
func (c Change) events() ([]event.Event, error) {
	switch c.Act {
	case ActionHold:
		return []event.Event{&event.Held{By: c.By, Why: c.Reason}}, nil
	case ActionRelease:
		return []event.Event{&event.Released{By: c.By}}, nil
	case ActionRetry:
		return []event.Event{&event.Retried{By: c.By}}, nil
	case ActionRemove:
		return []event.Event{&event.Removed{By: c.By, Why: c.Reason}}, nil
	case ActionResume:
		return []event.Event{&event.Resumed{By: c.By}}, nil
	case ActionReroute:
		return []event.Event{&event.Rerouted{By: c.By, Hosts: c.Hosts, Why: c.Reason}}, nil
	}
	return nil, fmt.Errorf("unknown queue operation %q", c.Act)
}

// noEffect gives the usual reason why an operation leaves a message as it is.
var noEffect = map[Action]string{
	ActionHold: "already held", ActionRelease: "not held", ActionRetry: "a delivery is in progress", ActionRemove: SkippedGone,
	ActionResume: "not restored from a backup", ActionReroute: "already routed this way",
}

// skipReason returns why the change would leave m as it is, or "" if it would change m.
func (c Change) skipReason(m *state.Message, now time.Time) string {
	has := func(phase state.Phase) bool {
		return slices.ContainsFunc(m.Recipients, func(r state.Recipient) bool { return r.Phase == phase })
	}
	changes := true
	switch c.Act {
	case ActionHold: // an operator's hold adds to the holds of policy rules, which have no holder
		changes = !m.Held || (m.HeldBy == "" && !has(state.Pending) && !has(state.InFlight))
	case ActionRelease:
		if m.HeldBy == "" && has(state.Held) && c.keepsQuarantine(m) {
			return SkippedQuarantined
		}
		changes = m.Held || has(state.Held)
		if !changes && m.Suspended {
			return "restored from a backup; use quorumta queue release --restored"
		}
	case ActionResume:
		changes = m.Suspended
	case ActionReroute:
		changes = !slices.Equal(m.Hosts, c.Hosts)
		if !changes && len(c.Hosts) == 0 {
			return "not rerouted"
		}
	case ActionRetry:
		changes = has(state.Pending)
		switch {
		case m.Held || m.Suspended:
			return "held; release it first"
		case m.Accepted.NotBefore().After(now):
			return "scheduled for later by its sender"
		}
	}
	if changes {
		return ""
	}
	return noEffect[c.Act]
}

// effectOf returns the effect on a message, given the results of commitChange.
func (c Change) effectOf(e Effect, changed bool, err error) Effect {
	switch {
	case errors.Is(err, cluster.ErrUnknownOutcome):
		e.Unknown = true
	case errors.Is(err, ErrNotFound):
		e.Skipped = SkippedGone
	case err != nil:
		e.Skipped = SkippedFailed
	case !changed:
		e.Skipped = noEffect[c.Act]
	}
	return e
}

// ChangeOne applies a change to one message. It returns the same errors as Operate. The effect is valid even
// with an error.
func (q *Queue) ChangeOne(ctx context.Context, c Change, id mail.MessageID) (Effect, error) {
	e := Effect{ID: id}
	events, err := c.events()
	if err == nil {
		err = errors.Join(q.checkShardExists(id), q.checkFormatVersion(event.Group{ID: id, Events: events}))
	}
	// The state machine ignores a hold, removal or resumption that changes nothing, but records every other
	// action. For those actions and for dry runs, check here whether to skip the message.
	if err == nil && (c.DryRun || (c.Act != ActionHold && c.Act != ActionRemove && c.Act != ActionResume)) {
		e.Message, err = q.Queued(ctx, id)
		if err == nil {
			e.Skipped = c.skipReason(e.Message, q.clock.Now())
			if e.Skipped != "" || c.DryRun {
				return e, nil
			}
		}
	}
	changed := false
	if err == nil {
		changed, err = q.commitChange(ctx, event.Group{ID: id, Events: c.eventsFor(e.Message, events)}, false)
	}
	return c.effectOf(e, changed, err), err
}

// Queued returns a queued message as its shard's leader has it. It returns ErrNotFound if the message is not
// queued, and ErrUnavailable if no leader responds.
func (q *Queue) Queued(ctx context.Context, id mail.MessageID) (m *state.Message, err error) {
	if err := q.checkShardExists(id); err != nil {
		return nil, err
	}
	err = q.untilCurrent(ctx, func() (stale []uint16, err error) {
		var old bool
		m, old, err = q.queries.Queued(ctx, id)
		if old {
			stale = []uint16{id.Shard()}
		}
		return stale, err
	})
	if err == nil && m == nil {
		err = fmt.Errorf("%w in the queue: %s", ErrNotFound, id)
	}
	return m, err
}

// untilCurrent repeats read while it reports shards whose leaders did not respond, which is long enough for an
// election. It returns ErrUnavailable if some remain.
func (q *Queue) untilCurrent(ctx context.Context, read func() (stale []uint16, err error)) error {
	waiting, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		stale, err := read()
		if err != nil || len(stale) == 0 {
			return err
		}
		if !clock.Pause(waiting, leaderTimeout/25) {
			return noLeader(stale[0])
		}
	}
}

// noLeader returns the ErrUnavailable of a shard without a reachable leader.
func noLeader(shard uint16) error {
	return fmt.Errorf("%w: shard %d has no leader; start the nodes that are down", ErrUnavailable, shard)
}

// EachSelected calls f with the selected messages, a page of one shard at a time. The calls for different shards
// are concurrent, so that their timeouts do not add up. A shard is abandoned if f fails or the shard has no
// leader, since another replica may be out of date; the other shards continue.
func (q *Queue) EachSelected(ctx context.Context, s Selection, f func(shard uint16, page []*state.Message) error) error {
	var mu sync.Mutex // guards failed
	failed := map[uint16]error{}
	for cursor := ""; ; {
		var page Page
		var listErr error
		_ = q.untilCurrent(ctx, func() ([]uint16, error) { // the page names the shards that remain stale
			page, listErr = q.List(ctx, s, cursor, operationPageSize)
			return slices.DeleteFunc(slices.Clone(page.Stale), func(shard uint16) bool { return failed[shard] != nil }), listErr
		})
		if listErr != nil {
			return errors.Join(listErr, errors.Join(slices.Collect(maps.Values(failed))...))
		}
		byShard := map[uint16][]*state.Message{}
		for _, m := range page.Messages {
			byShard[m.Accepted.ID.Shard()] = append(byShard[m.Accepted.ID.Shard()], m)
		}
		for _, shard := range page.Stale {
			failed[shard] = cmp.Or(failed[shard], noLeader(shard))
		}
		maps.DeleteFunc(byShard, func(shard uint16, _ []*state.Message) bool { return failed[shard] != nil })
		var shards panics.Group
		for shard, messages := range byShard {
			shards.Go(func() {
				if err := f(shard, messages); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failed[shard] = err
				}
			})
		}
		shards.Wait()
		cursor = page.Cursor
		if cursor == "" {
			return errors.Join(slices.Collect(maps.Values(failed))...)
		}
	}
}

// ChangeAll applies a change to all selected messages, and calls report for each, one call at a time. If a shard
// fails, ChangeAll continues with the others and returns the error, which is one of Operate's.
func (q *Queue) ChangeAll(ctx context.Context, c Change, s Selection, report func(Effect)) error {
	events, err := c.events()
	if err == nil {
		err = q.checkFormatVersion(event.Group{Events: events})
	}
	if err != nil {
		return err
	}
	var reporting sync.Mutex
	return q.EachSelected(ctx, s, func(shard uint16, page []*state.Message) error {
		effects, err := q.changePage(ctx, c, events, shard, page)
		reporting.Lock()
		defer reporting.Unlock()
		for _, e := range effects {
			report(e)
		}
		return err
	})
}

// changePage applies a change to several messages of one shard. Those with an unknown outcome are retried one by
// one.
func (q *Queue) changePage(ctx context.Context, c Change, events []event.Event, shard uint16, page []*state.Message) (effects []Effect, failed error) {
	var groups []event.Group
	var proposed []Effect
	for _, m := range page {
		e := Effect{ID: m.Accepted.ID, Message: m, Skipped: c.skipReason(m, q.clock.Now())}
		if e.Skipped != "" || c.DryRun {
			effects = append(effects, e)
			continue
		}
		groups = append(groups, event.Group{ID: e.ID, Events: c.eventsFor(m, events)})
		proposed = append(proposed, e)
	}
	if len(groups) == 0 {
		return effects, nil
	}
	for i, v := range q.shards.proposeAll(ctx, shard, groups) {
		var changed bool
		var err error
		switch {
		case v.Definite() && v.Result == state.Unknown:
			err = ErrNotFound
		case v.Definite() && (v.Result.OK() || v.Result == state.Stale):
			changed = v.Result.OK()
		case failed != nil: // retrying the others would time out as well
			unknown := !v.Definite() && !v.NotProposed()
			err = markUnknown(ErrUnavailable, unknown)
			failed = markUnknown(failed, unknown && !errors.Is(failed, cluster.ErrUnknownOutcome))
		default:
			changed, err = q.commitChange(ctx, groups[i], !v.Definite() && !v.NotProposed())
			if !errors.Is(err, ErrNotFound) {
				failed = err
			}
		}
		effects = append(effects, c.effectOf(proposed[i], changed, err))
	}
	return effects, failed
}
