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
		if r.State == "delivered" || r.State == "failed" {
			deferrals--
		}
		out.State = cmp.Or(out.State, r.State)
		out.Recipients = append(out.Recipients, api.Recipient{
			Address: r.Address, State: r.State, Tries: uint32(deferrals), Error: r.Error, Host: r.Host, Reply: r.Reply,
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
	to := HistoryRecipients(m.History.Records)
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

// listDeadLetters returns the newest of the selected dead letters.
func (s *Server) listDeadLetters(ctx context.Context, q *api.DeadLetterRequest) (*api.DeadLetters, error) {
	if q.Limit < 0 || q.Limit > api.MaxDeadLetters {
		return nil, invalidArgumentf("the limit must be between 1 and %d", api.MaxDeadLetters)
	}
	selection, err := s.scopedSelection(ctx, q.Selection)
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
func (s *Server) dismissDeadLetters(ctx context.Context, q *api.DismissRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	to, err := s.parseTarget(ctx, by, q.ID, q.Selection, q.All, s.retainedVisitor(query.DeadLetterRecipients))
	if err != nil {
		return nil, err
	}
	filter, err := to.retainedQuery(query.DeadLetterRecipients)
	if err != nil {
		return nil, err
	}
	t := s.newResultBuilder(ctx, q.DryRun)
	t.listIDs = q.ListIDs || !q.DryRun // for the audit record
	excludes := q.ExclusionFunc()
	// The retention for other recipients, or for bounces that are still queued, does not end.
	isPartial := func(m query.Retained) bool { return to.id == "" && (m.Partial || m.Undelivered.Waiting > 0) }
	var mu sync.Mutex // guards t while changeEach runs
	dismiss := func(m query.Retained) error {
		var only []uint32
		if isPartial(m) {
			only = m.Recipients
		}
		if err := s.queue.Dismiss(ctx, m.Undelivered.ID, only, by, q.Reason); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		t.listID(&m)
		if isPartial(m) {
			t.AddPartial(m.Undelivered.ID, selectedAddresses(&m))
		}
		return nil
	}
	err = s.queue.EachRetained(ctx, filter, func(page []query.Retained) error {
		var dismissed []query.Retained
		for _, m := range page {
			switch {
			case excludes(m.Undelivered.ID):
			case m.Inseparable:
				t.add(queue.Effect{ID: m.Undelivered.ID, SkipReason: queue.SkippedInseparable})
			case isPartial(m) && !s.queue.AllowsRecipientActions():
				t.add(queue.Effect{ID: m.Undelivered.ID, SkipReason: queue.SkippedUntilUpgrade})
			case q.DryRun:
				t.addRetained(&m)
			default:
				dismissed = append(dismissed, m)
			}
		}
		return changeEach(t.Result, dismissed, dismiss)
	})
	if err == nil && to.id != "" && t.Matched == 0 {
		return nil, fmt.Errorf("%w among the dead letters: %s", leader.ErrNotFound, to.id)
	}
	return partialResult(t.Result, err)
}

// resendAll resends one retained message or the selected ones. A limited caller needs no privilege for it, because
// it sends only to recipients that have already had a delivery attempt.
func (s *Server) resendAll(ctx context.Context, q *api.ResendAllRequest) (*api.Result, error) {
	r := queue.BulkResend{By: actorName(ctx, q.By), Reason: q.Reason, DryRun: q.DryRun, Excludes: q.ExclusionFunc()}
	optOuts := func(history []state.Record) (func(mail.Recipient) bool, error) { return s.optOutMatcher(ctx, history) }
	to, err := s.parseTarget(ctx, r.By, q.ID, q.Selection, q.All, s.retainedVisitor(query.RecipientFilter(q.Only)))
	if err != nil {
		return nil, err
	}
	r.Query, err = to.retainedQuery(query.RecipientFilter(q.Only))
	if err != nil {
		return nil, err
	}
	t := s.newResultBuilder(ctx, q.DryRun)
	t.listIDs = q.ListIDs || !q.DryRun // for the audit record
	var optedOut optOutList
	err = s.queue.ResendAll(ctx, r, optOuts, func(e queue.ResendEffect) {
		optedOut.add(e.OptedOut...)
		if e.OutcomeUnknown || e.SkipReason != "" {
			t.add(e.Effect)
		} else {
			t.addRetained(&e.Original)
		}
	})
	optedOut.addWarningTo(t.Result)
	switch {
	case err != nil || t.Matched > 0:
		return partialResult(t.Result, err)
	case to.id == "" && query.RecipientFilter(q.Only) == query.DeadLetterRecipients:
		t.Warn("no dead letters match; any that were already resent or dismissed have left the list")
		return t.Result, nil
	case to.id == "":
		t.Warn("no retained message matches; check the selection, and that keep.failed (for failed mail) or keep.content (for all mail) was set at the time")
		return t.Result, nil
	}
	_, history, err := s.queue.Show(ctx, to.id)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(s.messageView(ctx, history, nil).History, func(r state.Record) bool { return r.Event.Kind() == event.KindResent }) {
		return nil, fmt.Errorf("%w: %s has no such recipient, or its content was not retained", queue.ErrNotResent, to.id)
	}
	t.AddSkipped("already resent, and nothing else is retained", to.id)
	return t.Result, nil
}
