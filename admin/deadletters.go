package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// maxDeadLetterRecipients is the number of recipients that a list shows for each dead letter.
const maxDeadLetterRecipients = 5

// toAPIRetained converts a retained message, with up to limit of its selected recipients.
func toAPIRetained(m *query.Retained, limit int) api.Message {
	a := m.History.Accepted()
	out := api.Message{
		ID: a.ID, At: api.Time{Time: m.History.Records[0].At}, From: a.Envelope.From.String(), Size: a.Size,
		HeaderID: a.HeaderID, Subject: header.DecodeWords(a.Subject), Client: a.Client.IP, Owner: a.Owner().String(),
	}
	states := RecipientStates(m.History.Records, nil, time.Time{})
	for _, n := range m.Recipients[:min(len(m.Recipients), limit)] {
		r := &states[n]
		deferrals := r.Tries
		if r.State == summary.Delivered || r.State == summary.Failed {
			deferrals--
		}
		out.State = cmp.Or(out.State, string(r.State))
		out.Recipients = append(out.Recipients, api.Recipient{
			Address: r.Address, State: string(r.State), Tries: uint32(deferrals), Error: r.Error, Host: r.Host, Reply: r.Reply, Remark: r.Remark,
		})
	}
	return out
}

// addRetained counts a retained message that is changed, and lists it in a dry run.
func (t *resultBuilder) addRetained(m *query.Retained) {
	t.AddChanged(1)
	t.listID(m)
	if m.Partial {
		t.AddPartial(m.History.Records[0].ID, selectedAddresses(m))
	}
	if t.DryRun && len(t.Messages) < maxPreviewed && t.recipients < maxPreviewedRecipients {
		t.Messages = append(t.Messages, toAPIRetained(m, maxPreviewedRecipients))
		t.recipients += len(m.Recipients)
	}
}

// listID adds a changed message to Result.IDs, if the caller wants them.
func (t *resultBuilder) listID(m *query.Retained) {
	if t.listIDs {
		t.Add(api.Result{IDs: []mail.MessageID{m.History.Records[0].ID}})
	}
}

// selectedAddresses returns the addresses of the selected recipients of a retained message.
func selectedAddresses(m *query.Retained) (addresses []string) {
	to := summary.Names(m.History.Records)
	for _, n := range m.Recipients {
		addresses = append(addresses, recipientAddress(to, n))
	}
	return addresses
}

// retainedQuery returns the query for some recipients of the target's retained messages.
func (t commandTarget) retainedQuery(only query.RecipientFilter) (query.RetainedQuery, error) {
	q := query.RetainedQuery{ID: t.id, Selection: t.selection, Only: only}
	if err := q.Validate(); err != nil {
		return q, invalidArgumentf("%v", err)
	}
	return q, nil
}

// addPartialMatches extends the target to the partial matches of its query, if the request asks for them. Only mail that
// the caller has seen in a dry run may be changed that way.
func (t commandTarget) addPartialMatches(c api.Confirmation, dryRun bool) error {
	switch {
	case !c.MatchPartly || t.selection.Query == nil:
	case !dryRun && len(c.ConfirmedIDs) == 0:
		return invalidArgumentf("\"partial\" requires a dry run, or the IDs from one in \"among\"")
	default:
		t.selection.Query.Partial = true
	}
	return nil
}

// listDeadLetters returns the newest of the selected dead letters.
func (s *messageEditor) listDeadLetters(ctx context.Context, q *api.DeadLetterRequest) (*api.DeadLetters, error) {
	if q.Limit < 0 || q.Limit > api.MaxDeadLetters {
		return nil, invalidArgumentf("the limit must be between 1 and %d", api.MaxDeadLetters)
	}
	selection, err := scopedSelection(ctx, q.Selection)
	if err != nil {
		return nil, err
	}
	filter, err := commandTarget{selection: selection}.retainedQuery(query.DeadLetterRecipients)
	if err != nil {
		return nil, err
	}
	out := &api.DeadLetters{Messages: []api.DeadLetter{}}
	err = s.queue.EachRetained(ctx, filter, func(page []query.Retained) error {
		out.Total += len(page)
		for _, m := range page {
			out.Messages = append(out.Messages, api.DeadLetter{
				Message: toAPIRetained(&m, maxDeadLetterRecipients), FailedRecipients: len(m.Recipients),
				RetainedUntil: optionalTime(s.queue.DeadLetterExpiry(m.Undelivered)),
			})
		}
		slices.SortFunc(out.Messages, func(a, b api.DeadLetter) int { return cmp.Compare(b.ID, a.ID) })
		out.Messages = out.Messages[:min(len(out.Messages), cmp.Or(q.Limit, api.MaxDeadLetters))]
		return nil
	})
	return out, err
}

// dismissDeadLetters deletes one dead letter or the selected ones.
func (s *messageEditor) dismissDeadLetters(ctx context.Context, q *api.DismissRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	target, err := s.parseTarget(ctx, by, q.ID, q.Selection, q.All, s.retainedVisitor(query.DeadLetterRecipients))
	if err == nil {
		err = target.addPartialMatches(q.Confirmation, q.DryRun)
	}
	if err != nil {
		return nil, err
	}
	filter, err := target.retainedQuery(query.DeadLetterRecipients)
	if err != nil {
		return nil, err
	}
	builder := s.newResultBuilder(ctx, q.DryRun)
	builder.listIDs = q.ListIDs || !q.DryRun // for the audit record
	excludes := q.ExclusionFunc()
	// The retention for other recipients, or for bounces that are still queued, does not end.
	isPartial := func(m query.Retained) bool { return target.id == "" && (m.Partial || m.Undelivered.Waiting > 0) }
	var mu sync.Mutex // guards builder while changeEach runs
	dismiss := func(m query.Retained) error {
		var recipients []uint32
		if isPartial(m) {
			recipients = m.Recipients
		}
		if err := s.queue.Dismiss(ctx, m.Undelivered.ID, recipients, by, q.Reason); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		builder.listID(&m)
		if isPartial(m) {
			builder.AddPartial(m.Undelivered.ID, selectedAddresses(&m))
		}
		return nil
	}
	err = s.queue.EachRetained(ctx, filter, func(page []query.Retained) error {
		var dismissed []query.Retained
		for _, m := range page {
			switch {
			case excludes(m.Undelivered.ID):
			case m.Inseparable:
				builder.add(queue.Effect{ID: m.Undelivered.ID, SkipReason: queue.SkippedInseparable})
			case q.DryRun:
				builder.addRetained(&m)
			default:
				dismissed = append(dismissed, m)
			}
		}
		return changeEach(builder.Result, dismissed, dismiss)
	})
	if err == nil && target.id != "" && builder.Matched == 0 {
		return nil, fmt.Errorf("%w among the dead letters: %s", leader.ErrNotFound, target.id)
	}
	return partialResult(builder.Result, err)
}

// resendAll resends one retained message or the selected ones. A limited caller needs no privilege for it, because
// it sends only to recipients that have already had a delivery attempt.
func (s *messageEditor) resendAll(ctx context.Context, q *api.ResendAllRequest) (*api.Result, error) {
	resend := queue.BulkResend{By: actorName(ctx, q.By), Reason: q.Reason, DryRun: q.DryRun, Excludes: q.ExclusionFunc()}
	optOuts := func(history []state.Record) (func(mail.Recipient) bool, error) { return s.optOutMatcher(ctx, history) }
	target, err := s.parseTarget(ctx, resend.By, q.ID, q.Selection, q.All, s.retainedVisitor(query.RecipientFilter(q.Only)))
	if err == nil {
		err = target.addPartialMatches(q.Confirmation, q.DryRun)
	}
	if err != nil {
		return nil, err
	}
	resend.Query, err = target.retainedQuery(query.RecipientFilter(q.Only))
	if err != nil {
		return nil, err
	}
	builder := s.newResultBuilder(ctx, q.DryRun)
	builder.listIDs = q.ListIDs || !q.DryRun // for the audit record
	var optedOut, inDoubt addressList
	err = s.queue.ResendAll(ctx, resend, optOuts, func(e queue.ResendEffect) {
		optedOut.add(e.OptedOut...)
		inDoubt.add(e.InDoubt...)
		if e.OutcomeUnknown || e.SkipReason != "" {
			builder.add(e.Effect)
		} else {
			builder.addRetained(&e.Original)
		}
	})
	builder.Warnings = slices.Concat(builder.Warnings, optedOut.describe("skipped "+optedOutFormat), inDoubt.describe("this includes "+inDoubtFormat))
	switch {
	case err != nil || builder.Matched > 0:
		return partialResult(builder.Result, err)
	case target.id == "" && query.RecipientFilter(q.Only) == query.DeadLetterRecipients:
		builder.Warn("no dead letters match; any that were already resent or dismissed have left the list")
		return builder.Result, nil
	case target.id == "":
		builder.Warn("no retained message matches; check the selection, and that keep.failed (for failed mail) or keep.content (for all mail) was set at the time")
		return builder.Result, nil
	}
	// The named message matched nothing. Its history shows whether it has already been resent.
	_, history, err := s.queue.Show(ctx, target.id)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(s.messageView(ctx, history, nil).History, func(r state.Record) bool { return r.Event.Kind() == event.KindResent }) {
		return nil, fmt.Errorf("%w: %s has no such recipient, or its content was not retained", queue.ErrNotResent, target.id)
	}
	builder.AddSkipped("already resent, and nothing else is retained", target.id)
	return builder.Result, nil
}
