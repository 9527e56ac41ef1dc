package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// commandTarget holds the mail that a queue command is about: the recipients that selection matches, in one message or, if id
// is "", in all.
type commandTarget struct {
	id        mail.MessageID
	selection query.Selection
}

// messageEditor changes messages: it holds, releases, bounces, reroutes, edits, resends and dismisses them.
type messageEditor struct {
	*messageReader
	destinations *Destinations
	bounce       Bouncer
}

// parseTarget validates the parts that the requests of all queue commands share. visit reads the kind of mail
// that the command changes. It is nil if changing too much mail does no harm.
func (s *messageEditor) parseTarget(
	ctx context.Context, by string, id mail.MessageID, selection api.Selection, all bool, visit mailVisitor,
) (t commandTarget, err error) {
	switch {
	case by == "":
		return t, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	case id == "" && selection.Empty() && !all:
		return t, invalidArgumentf("no messages selected; give a message ID or a selection, or set \"all\" to select every message")
	case id == "":
		t.selection, err = scopedSelection(ctx, selection)
		if err != nil || selection.Query == "" {
			return t, err
		}
		return t, checkQueryForChange(ctx, selection, t.selection, visit)
	case !selection.Empty():
		return t, invalidArgumentf("a message ID cannot be combined with a selection")
	}
	t.id, err = mail.ParseMessageID(string(id))
	if err != nil {
		return t, invalidArgumentf("%q: %v", id, err)
	}
	return t, nil
}

// restrictTarget limits a target to the caller's scope and, if it is one message, to the recipients that m is about.
func (s *messageEditor) restrictTarget(ctx context.Context, t commandTarget, m api.RecipientMatch) (_ commandTarget, err error) {
	switch {
	case t.id != "":
		t.selection, err = scopedSelection(ctx, api.Selection{Query: m.MatchingQuery})
		if err == nil && t.selection.Query != nil {
			t.selection.Query.Partial = m.MatchPartly
		}
	case m.MatchingQuery != "":
		err = invalidArgumentf("\"matching\" requires a message ID; use \"query\" to select messages")
	}
	return t, err
}

// A dry run lists up to maxPreviewed messages, and stops listing after maxPreviewedRecipients.
const maxPreviewed, maxPreviewedRecipients = 100, 10_000

// resultBuilder builds the result of a queue command from its effects. It is not safe for concurrent use.
type resultBuilder struct {
	*api.Result
	recipients int
	// hideCopies is set if the caller cannot see blind copies.
	hideCopies bool
	// listIDs is set if the caller wants Result.IDs.
	listIDs bool
}

// newResultBuilder returns an empty tally for the caller.
func (s *messageEditor) newResultBuilder(ctx context.Context, dryRun bool) *resultBuilder {
	return &resultBuilder{Result: &api.Result{DryRun: dryRun}, hideCopies: callerScope(ctx) != nil}
}

// add counts the effect on one message.
func (t *resultBuilder) add(e queue.Effect) {
	switch {
	case e.OutcomeUnknown:
		t.AddUnknown(1)
	case e.SkipReason != "":
		t.AddSkipped(e.SkipReason, e.ID)
	default:
		t.AddChanged(1)
		if len(e.Recipients) > 0 {
			var addresses []string
			for _, n := range e.Recipients {
				addresses = append(addresses, e.Message.Recipients[n].Address.String())
			}
			t.AddPartial(e.ID, addresses)
		}
		if t.DryRun && len(t.Messages) < maxPreviewed && t.recipients < maxPreviewedRecipients {
			t.addToPreview(e)
		}
	}
}

// warnIfUnlocated turns queue.ErrUnlocated into a warning, and returns any other error.
func (t *resultBuilder) warnIfUnlocated(err error) error {
	if errors.Is(err, queue.ErrUnlocated) {
		t.Warn(err.Error())
		return nil
	}
	return err
}

// addToPreview lists a message in a dry run, with only the recipients that would change if there are others.
func (t *resultBuilder) addToPreview(e queue.Effect) {
	view := search.NewView(nil, e.Message, t.hideCopies)
	if view.Message == nil {
		return
	}
	m := presentMessage(&view, e.Message, time.Now())
	m.Recipients = slices.DeleteFunc(m.Recipients, func(r api.Recipient) bool {
		_, changed := slices.BinarySearch(e.Recipients, r.Index)
		return len(e.Recipients) > 0 && !changed
	})
	t.Messages = append(t.Messages, m)
	t.recipients += len(m.Recipients)
}

// resultWithWaitReasons returns the result of t, with the wait reasons of the messages that a dry run lists.
func (s *messageEditor) resultWithWaitReasons(ctx context.Context, t *resultBuilder) *api.Result {
	if api.IsUnaudited(ctx) { // nobody sees the messages
		return t.Result
	}
	s.fillWaitReasons(ctx, t.Messages)
	if callerScope(ctx) != nil {
		for i := range t.Messages {
			hideSharedReasons(&t.Messages[i])
		}
	}
	return t.Result
}

// applyChange applies a change to the target.
func (s *messageEditor) applyChange(ctx context.Context, c queue.Change, to commandTarget) (*api.Result, error) {
	c.KeepQuarantine = func(m *state.Message) bool {
		return s.requirePrivilege(ctx, api.PrivilegeReleaseQuarantine, &m.Accepted) != nil
	}
	t := s.newResultBuilder(ctx, c.DryRun)
	if c.Action != queue.ActionRelease && c.Action != queue.ActionResume { // mail in a drop directory is not held
		s.drops.addTo(ctx, t.Result, to)
	}
	count := func(e queue.Effect) {
		t.add(e)
		warnOfKeptQuarantine(t.Result, c, e)
		if c.Action == queue.ActionRemove && e.SkipReason == "" && s.wasInFlight(ctx, e) {
			t.InFlight++
		}
	}
	if to.id == "" {
		err := s.queue.ChangeAll(ctx, c, to.selection, count)
		err = t.warnIfUnlocated(err)
		return partialResult(s.resultWithWaitReasons(ctx, t), err)
	}
	e, err := s.queue.ChangeOne(ctx, c, to.id, to.selection)
	if err != nil {
		return nil, err
	}
	if e.SkipReason == queue.SkippedQuarantined {
		return nil, missingPrivilege(api.PrivilegeReleaseQuarantine)
	}
	count(e)
	return s.resultWithWaitReasons(ctx, t), nil
}

// wasInFlight reports whether a removal has found a delivery in progress for a recipient that it removed.
func (s *messageEditor) wasInFlight(ctx context.Context, e queue.Effect) bool {
	if e.Message == nil {
		_, history, _ := s.queue.Show(ctx, e.ID) // the removal has succeeded in any case
		m := summary.New(history)
		return m != nil && slices.ContainsFunc(m.Recipients, func(r summary.Recipient) bool { return r.MayBeDelivered() })
	}
	return slices.ContainsFunc(e.Message.QueuedAmong(e.Recipients), func(n uint32) bool {
		r := &e.Message.Recipients[n]
		return r.Phase == state.InFlight && (!r.Copy || callerScope(ctx) == nil)
	})
}

// applyAction holds, releases, retries, removes or resumes one message or the selected messages.
func (s *messageEditor) applyAction(ctx context.Context, q *api.ActionRequest) (*api.Result, error) {
	change := queue.Change{Action: queue.Action(q.Action), By: actorName(ctx, q.By), Reason: q.Reason, DryRun: q.DryRun, Retry: q.Retry}
	if q.Retry && (change.Action != queue.ActionRelease || q.ID == "" || len(q.Recipients) > 0) {
		return nil, invalidArgumentf("\"retry\" requires the release of a message by its ID, without recipients")
	}
	if !slices.Contains([]queue.Action{queue.ActionHold, queue.ActionRelease, queue.ActionRetry, queue.ActionRemove, queue.ActionResume}, change.Action) {
		return nil, invalidArgumentf("unknown action %q; use hold, release, retry, remove or resume", q.Action)
	}
	// Retrying or holding too much mail does no harm, so these actions skip parseTarget's check of the query's
	// exclusions.
	visit := s.visitQueued
	if change.Action == queue.ActionRetry || change.Action == queue.ActionHold {
		visit = nil
	}
	target, err := s.parseTarget(ctx, change.By, q.ID, q.Selection, q.All, visit)
	if err == nil {
		target, err = s.restrictTarget(ctx, target, q.RecipientMatch)
	}
	switch {
	case err != nil:
		return nil, err
	case len(q.Recipients) == 0:
		// Also retry the hosts whose mail bounces without an attempt, since no queued mail may name them.
		if change.Action == queue.ActionRetry && !change.DryRun {
			s.destinations.sites.RetryPastCutoff()
		}
		return s.applyChange(ctx, change, target)
	case target.id == "":
		return nil, invalidArgumentf("a message ID is required when recipients are specified")
	}
	return s.releaseRecipients(ctx, change, target.id, q.Recipients)
}

// rerouteMessages overrides the next hops of one message or of the selected messages.
func (s *messageEditor) rerouteMessages(ctx context.Context, q *api.RerouteRequest) (*api.Result, error) {
	if err := s.destinations.checkHosts(ctx, q.Hosts); err != nil {
		return nil, err
	}
	c := queue.Change{Action: queue.ActionReroute, Hosts: q.Hosts, By: actorName(ctx, q.By), Reason: q.Reason, DryRun: q.DryRun, Retry: q.Retry}
	if q.Retry && q.ID == "" {
		return nil, invalidArgumentf("\"retry\" requires a message ID")
	}
	to, err := s.parseTarget(ctx, c.By, q.ID, q.Selection, q.All, s.visitQueued)
	if err == nil {
		to, err = s.restrictTarget(ctx, to, q.RecipientMatch)
	}
	if err != nil {
		return nil, err
	}
	return s.applyChange(ctx, c, to)
}

// resumeRestored releases all messages that are suspended because they were restored from a backup. Shards are
// resumed as a whole, so the result comes from counting before and afterward.
func (s *messageEditor) resumeRestored(ctx context.Context, q *api.ResumeRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	before, countErr := s.queue.Count(ctx)
	if err := s.queue.Resume(ctx, by); err != nil {
		return nil, err
	}
	done := api.ChangedResult(int(before.Restored))
	if countErr != nil || len(before.Stale) > 0 {
		done.Warn("some shards could not be counted, so more messages may have been released")
	} else if before.Restored == 0 && len(before.Suspended) == 0 {
		done.Warn("no restored mail was waiting to be released")
	}
	return done, nil
}

// bounceMessages returns one message, or the selected recipients, to their senders.
func (s *messageEditor) bounceMessages(ctx context.Context, q *api.BounceRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	to, err := s.parseTarget(ctx, by, q.ID, q.Selection, q.All, s.visitQueued)
	if err == nil {
		to, err = s.restrictTarget(ctx, to, q.RecipientMatch)
	}
	switch {
	case err != nil:
		return nil, err
	case to.id != "" && to.selection == (query.Selection{}) && !q.DryRun:
		return singleChangeResult(s.bounce(ctx, to.id, nil, by, q.Reason))
	}
	var mu sync.Mutex // guards t
	t := s.newResultBuilder(ctx, q.DryRun)
	s.drops.addTo(ctx, t.Result, to)
	bouncePage := func(_ uint16, page []query.Target) (bounceErr error) {
		for _, target := range page {
			e := queue.Effect{ID: target.Message.Accepted.ID, SkipReason: queue.SkippedFailed}
			refusal := ""
			if bounceErr == nil {
				e, refusal, bounceErr = s.bounceSelected(ctx, target, by, q)
			}
			mu.Lock()
			t.add(e)
			if refusal != "" {
				t.BounceErrors = append(t.BounceErrors, refusal)
			}
			mu.Unlock()
		}
		return bounceErr
	}
	if to.id == "" {
		err := s.queue.EachTarget(ctx, to.selection, bouncePage)
		err = t.warnIfUnlocated(err)
		return s.resultWithWaitReasons(ctx, t), err
	}
	target, err := s.queue.TargetOf(ctx, to.id, to.selection)
	if err != nil {
		return nil, err
	}
	if q.MatchingQuery == "" && !q.DryRun {
		return singleChangeResult(s.bounce(ctx, to.id, targetRecipients(target), by, q.Reason))
	}
	err = bouncePage(to.id.Shard(), []query.Target{target})
	return s.resultWithWaitReasons(ctx, t), err
}

// targetRecipients returns the recipients of a target, or nil if it has all that are queued.
func targetRecipients(t query.Target) []uint32 {
	if t.IsWhole() {
		return nil
	}
	return t.Recipients
}

// bounceSelected bounces one of several messages. refusal is set if the queue refuses this message, and err if it
// is pointless to go on with its shard.
func (s *messageEditor) bounceSelected(ctx context.Context, t query.Target, by string, q *api.BounceRequest) (e queue.Effect, refusal string, err error) {
	e = queue.Effect{ID: t.Message.Accepted.ID, Message: t.Message}
	if t.Partial {
		e.Recipients = t.Recipients
	}
	switch {
	case t.Inseparable:
		e.SkipReason = queue.SkippedInseparable
	case len(t.Recipients) == 0:
		e.SkipReason = queue.SkippedUnmatched
	case t.Message.Accepted.Envelope.From.IsNull():
		e.SkipReason = api.SkippedNoSender
	}
	if e.SkipReason != "" || q.DryRun {
		return e, "", nil
	}
	err = s.bounce(ctx, e.ID, targetRecipients(t), by, q.Reason)
	switch {
	case err == nil:
		return e, "", nil
	case errors.Is(err, queue.ErrRefused):
		e.SkipReason = strings.ReplaceAll(err.Error(), " "+string(e.ID), "") // so that equal reasons are counted together
		return e, err.Error(), nil
	case errors.Is(err, leader.ErrNotFound):
		e.SkipReason = queue.SkippedGone
	default:
		e.OutcomeUnknown = mayTakeEffect(err)
		if !e.OutcomeUnknown {
			e.SkipReason = queue.SkippedFailed
		}
		return e, "", fmt.Errorf("stopped at %s: %w", e.ID, err)
	}
	return e, "", nil
}
