package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"quorumta/cluster/group"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Change is an operator's change to queued messages.
type Change struct {
	Action Action
	// Hosts are the next hops for ActionReroute. An empty list restores normal routing.
	Hosts      []string
	By, Reason string
	// DryRun reports the effects without changing anything.
	DryRun bool
	// KeepQuarantine, if set, selects the messages in which ActionRelease leaves the holds of policy rules in place.
	KeepQuarantine func(*state.Message) bool
	// Retry makes the recipients due that ChangeOne has rerouted or released.
	Retry bool
}

// Effect is what a Change did to one message. The message was changed unless Skipped or OutcomeUnknown is set.
type Effect struct {
	ID mail.MessageID
	// Message is the message before the change. It is nil if it was named by ID and did not have to be read.
	Message *state.Message
	// Recipients lists the changed recipients if the selection has left out others, and is otherwise nil.
	Recipients []uint32
	// SkipReason is why the message was left as it was.
	SkipReason string
	// OutcomeUnknown is set if the change may have been applied, or may still be.
	OutcomeUnknown bool
}

// Reasons for skipping a message that apply to every kind of change.
const (
	SkippedGone   = "no longer in the queue"
	SkippedFailed = "not attempted because of an error"
)

// SkippedQuarantined is the reason for skipping a message that has only the holds that Change.KeepQuarantine keeps.
const SkippedQuarantined = "held by a policy rule or rate limit, which you may not override"

// SkippedUnmatched is the reason for skipping a message in which no queued recipient passes all filters.
const SkippedUnmatched = "no queued recipient matches the selection"

// SkippedInseparable is the reason for skipping a message if the expression does not say which recipients it is about.
const SkippedInseparable = "the expression matches the recipients only together, and none by itself"

// effectOf returns the effect on a message, given the results of commitChange.
func (c Change) effectOf(e Effect, changed bool, err error) Effect {
	switch {
	case errors.Is(err, group.ErrUnknownOutcome):
		e.OutcomeUnknown = true
	case errors.Is(err, leader.ErrNotFound):
		e.SkipReason = SkippedGone
	case err != nil:
		e.SkipReason = SkippedFailed
	case !changed:
		e.SkipReason = noEffectReasons[c.Action]
	}
	return e
}

// ChangeOne applies a change to the recipients of one message that pass the filters and the scope of s. It returns the
// same errors as ApplyAction. The effect is valid even with an error.
func (q *Queue) ChangeOne(ctx context.Context, c Change, id mail.MessageID, s query.Selection) (Effect, error) {
	e := Effect{ID: id}
	events, err := c.events()
	if err == nil {
		err = q.checkShardExists(id)
	}
	if err != nil {
		return c.effectOf(e, false, err), err
	}
	// The state machine ignores a hold or removal of a whole message that changes nothing.
	if s == (query.Selection{}) && !c.DryRun && (c.Action == ActionHold || c.Action == ActionRemove) {
		changed, err := q.commitChange(ctx, event.Group{ID: id, Events: events}, false)
		return c.effectOf(e, changed, err), err
	}
	t, err := q.TargetOf(ctx, id, s)
	if err != nil {
		return c.effectOf(e, false, err), err
	}
	e, g := q.planChange(c, t)
	if e.SkipReason != "" || c.DryRun {
		return e, nil
	}
	changed, err := q.commitChange(ctx, g, false)
	if err == nil && !changed {
		changed, err = q.repeatRemoval(ctx, c, t)
	}
	if changed && c.Retry {
		q.retryChanged(ctx, c, t)
	}
	return c.effectOf(e, changed, err), err
}

// retryChanged makes the recipients of a target due after c has changed them. If that fails, they wait for their next
// scheduled attempt.
func (q *Queue) retryChanged(ctx context.Context, c Change, t query.Target) {
	if c.Action == ActionRelease {
		released, err := q.QueuedMessage(ctx, t.Message.Accepted.ID)
		if err != nil {
			return
		}
		t.Message = released
		t.Recipients = released.QueuedAmong(t.Recipients)
		if !slices.ContainsFunc(t.Recipients, func(n uint32) bool { return released.Recipients[n].Tries > 0 }) {
			return // they are due already
		}
	}
	if _, retry := q.planChange(Change{Action: ActionRetry, By: c.By}, t); len(retry.Events) > 0 {
		_ = q.commitOperation(ctx, retry)
	}
}

// maxRemovalTries limits how often a removal of single recipients is planned again.
const maxRemovalTries = 10

// repeatRemoval plans a removal again after it has had no effect. That of single recipients is rejected if one of them
// has completed, or an alias was expanded, since the message was read. It does nothing for other changes.
func (q *Queue) repeatRemoval(ctx context.Context, c Change, t query.Target) (changed bool, err error) {
	if c.Action != ActionRemove {
		return false, nil
	}
	for range maxRemovalTries {
		t.Message, err = q.QueuedMessage(ctx, t.Message.Accepted.ID)
		if err != nil {
			return false, err
		}
		t.Recipients = queuedSuccessors(t.Message, t.Recipients)
		e, g := q.planChange(c, t)
		if e.SkipReason != "" {
			return false, nil
		}
		changed, err = q.commitChange(ctx, g, false)
		if changed || err != nil {
			return changed, err
		}
	}
	return false, fmt.Errorf("%w: the recipients of %s keep changing; try again", ErrRefused, t.Message.Accepted.ID)
}

// queuedSuccessors returns the queued recipients among the given ones and those that have replaced them, except for
// the blind copies that a router has added.
func queuedSuccessors(m *state.Message, recipients []uint32) (queued []uint32) {
	selected := make([]bool, len(m.Recipients))
	for _, n := range recipients {
		selected[n] = true
	}
	for n := range m.Recipients {
		r := &m.Recipients[n]
		// Parent is 1 + the index of the replaced recipient, or 0 for none.
		if r.Parent > 0 && selected[r.Parent-1] && r.Copy == m.Recipients[r.Parent-1].Copy {
			selected[n] = true
		}
		if selected[n] && r.Phase.IsQueued() {
			queued = append(queued, uint32(n))
		}
	}
	return queued
}

// QueuedMessage returns a queued message as its shard's leader has it. It returns ErrNotFound if the message is not
// queued, and ErrUnavailable if no leader responds.
func (q *Queue) QueuedMessage(ctx context.Context, id mail.MessageID) (m *state.Message, err error) {
	err = q.retryWhileMessageStale(ctx, id, func() (stale bool, err error) {
		m, stale, err = q.queries.QueuedMessage(ctx, id)
		return stale, err
	})
	if err == nil && m == nil {
		err = fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	}
	return m, err
}

// EachSelected calls f with the selected messages, a page of one shard at a time. The calls for different shards
// are concurrent, so that their timeouts do not add up. A shard is abandoned if f fails or the shard has no
// leader, since another replica may be out of date; the other shards continue.
func (q *Queue) EachSelected(ctx context.Context, s query.Selection, f func(shard uint16, page []*state.Message) error) error {
	_, err := q.eachSelected(ctx, s, f)
	return err
}

// eachSelected is EachSelected, and also reports whether a page had ShardPage.Unlocated set.
func (q *Queue) eachSelected(ctx context.Context, s query.Selection, f func(shard uint16, page []*state.Message) error) (unlocated bool, failure error) {
	var after map[uint16]mail.MessageID // nil at first, for all shards
	for after == nil || len(after) > 0 {
		pages, err := q.currentPages(ctx, s, after)
		if err != nil {
			return unlocated, errors.Join(err, failure)
		}
		errs := make([]error, len(pages))
		var shards goroutine.Group
		for i, p := range pages {
			unlocated = unlocated || p.Unlocated
			switch {
			case p.Stale:
				errs[i] = noLeaderError(p.Shard)
			case len(p.Messages) > 0:
				shards.Go(func() { errs[i] = f(p.Shard, p.Messages) })
			}
		}
		shards.Wait()
		after = map[uint16]mail.MessageID{}
		for i, p := range pages {
			if errs[i] != nil {
				failure = errors.Join(failure, errs[i])
			} else if p.More {
				after[p.Shard] = p.Until
			}
		}
	}
	return unlocated, failure
}

// currentPages is query.Client.ListShards, repeated for as long as an election may take if a page is stale.
func (q *Queue) currentPages(ctx context.Context, s query.Selection, after map[uint16]mail.MessageID) (pages []query.ShardPage, err error) {
	_ = q.retryWhileStale(ctx, func() (staleShards []uint16, _ error) { // the pages say which shards remain stale
		pages, err = q.queries.ListShards(ctx, s, after, operationPageSize)
		for _, p := range pages {
			if p.Stale {
				staleShards = append(staleShards, p.Shard)
			}
		}
		return staleShards, err
	})
	return pages, err
}

// ChangeAll applies a change to all selected recipients, and calls report for each message, one call at a time. If a shard
// fails, ChangeAll continues with the others and returns the error, which is one of ApplyAction's or EachTarget's.
func (q *Queue) ChangeAll(ctx context.Context, c Change, s query.Selection, report func(Effect)) error {
	if _, err := c.events(); err != nil {
		return err
	}
	var reportMu sync.Mutex
	return q.EachTarget(ctx, s, func(shard uint16, page []query.Target) error {
		effects, err := q.changePage(ctx, c, shard, page)
		reportMu.Lock()
		defer reportMu.Unlock()
		for _, e := range effects {
			report(e)
		}
		return err
	})
}

// changePage applies a change to several messages of one shard. Those with an unknown outcome are retried one by
// one.
func (q *Queue) changePage(ctx context.Context, c Change, shard uint16, page []query.Target) (effects []Effect, failure error) {
	var groups []event.Group
	var proposed []Effect
	var targets []query.Target
	for _, t := range page {
		e, g := q.planChange(c, t)
		if e.SkipReason != "" || c.DryRun {
			effects = append(effects, e)
			continue
		}
		groups = append(groups, g)
		targets = append(targets, t)
		proposed = append(proposed, e)
	}
	if len(groups) == 0 {
		return effects, nil
	}
	for i, v := range q.shards.proposeAll(ctx, shard, groups) {
		var changed bool
		var err error
		switch {
		case v.IsDefinite() && v.Result == state.UnknownMessage:
			err = leader.ErrNotFound
		case v.IsDefinite() && (v.Result.OK() || v.Result == state.Stale):
			changed = v.Result.OK()
		case failure != nil: // retrying the others would time out as well
			outcomeUnknown := !v.IsDefinite() && !v.NotProposed()
			err = markOutcomeUnknown(intake.ErrUnavailable, outcomeUnknown)
			failure = markOutcomeUnknown(failure, outcomeUnknown && !errors.Is(failure, group.ErrUnknownOutcome))
		default:
			changed, err = q.commitChange(ctx, groups[i], !v.IsDefinite() && !v.NotProposed())
			if !errors.Is(err, leader.ErrNotFound) {
				failure = err
			}
		}
		if err == nil && !changed {
			changed, err = q.repeatRemoval(ctx, c, targets[i])
			if !errors.Is(err, leader.ErrNotFound) {
				failure = cmp.Or(failure, err)
			}
		}
		effects = append(effects, c.effectOf(proposed[i], changed, err))
	}
	return effects, failure
}
