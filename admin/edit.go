package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// editRecipients drops, adds or replaces recipients of a queued message.
func (s *messageEditor) editRecipients(ctx context.Context, q *api.EditRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	}
	w, err := parseEdit(q)
	if err != nil {
		return nil, err
	}
	w.WithoutCopies = callerScope(ctx) != nil
	if err := s.checkNewRecipients(ctx, id, w); err != nil {
		return nil, err
	}
	if !q.DryRun {
		return singleChangeResult(s.queue.Edit(ctx, id, w, by, q.Reason))
	}
	m, err := s.queue.CheckEdit(ctx, id, w)
	if err != nil {
		return nil, err
	}
	t := s.newResultBuilder(ctx, true)
	t.add(queue.Effect{ID: id, Message: m})
	return s.resultWithWaitReasons(ctx, t), nil
}

// checkNewRecipients returns an error if an edit adds a recipient that has opted out.
func (s *messageEditor) checkNewRecipients(ctx context.Context, id mail.MessageID, w queue.RecipientEdit) error {
	to := slices.Clone(w.Add)
	for _, r := range w.Replace {
		to = append(to, r.New)
	}
	if len(to) == 0 {
		return nil
	}
	optedOut, err := s.findOptOuts(ctx, id, to)
	if optedOut.count > 0 {
		return fmt.Errorf("%w: it adds %s", queue.ErrRefused, optedOut.describe(optedOutFormat)[0])
	}
	return err
}

// parseEdit parses the addresses in an edit request and returns the first error.
func parseEdit(q *api.EditRequest) (w queue.RecipientEdit, err error) {
	parseAddress := func(text string) mail.Address {
		a, parseErr := mail.ParseAddress(text)
		if err != nil {
			return a
		}
		switch {
		case parseErr != nil:
			err = invalidArgumentf("%q: %v", text, parseErr)
		case a.IsNull():
			err = invalidArgumentf("a recipient address must not be empty")
		}
		return a
	}
	for _, text := range q.Drop {
		w.Drop = append(w.Drop, parseAddress(text))
	}
	for _, text := range q.Add {
		w.Add = append(w.Add, parseAddress(text))
	}
	for _, r := range q.Replace {
		w.Replace = append(w.Replace, queue.Replacement{Old: parseAddress(r.Old), New: parseAddress(r.New)})
	}
	return w, err
}

// editEvents returns one API event for each recipient that was dropped, replaced or added.
func editEvents(base api.Event, e *event.Edited, to []string) []api.Event {
	out := eventPerRecipient(base, e.Drop, to)
	for i := range e.Add {
		recipientEvent := base
		if n := e.Add[i].Replaces; n > 0 {
			recipientEvent.Recipient = recipientAddress(to, n-1)
		}
		recipientEvent.Into = []string{e.Add[i].Address.String()}
		out = append(out, recipientEvent)
	}
	return out
}

// resend queues a completed message again and returns the ID of the new message.
func (s *messageEditor) resend(ctx context.Context, q *api.ResendRequest) (*api.ResendResponse, error) {
	by := actorName(ctx, q.By)
	id, err := mail.ParseMessageID(string(q.ID))
	switch {
	case by == "":
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	case err != nil:
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	case len(q.To) > api.MaxResendRecipients:
		return nil, invalidArgumentf("too many recipients; the maximum is %d", api.MaxResendRecipients)
	}
	to, err := parseResendRecipients(q.To)
	if err != nil {
		return nil, err
	}
	optOuts := func(history []state.Record) (func(mail.Recipient) bool, error) { return s.optOutMatcher(ctx, history) }
	done, err := s.queue.Resend(ctx, queue.ResendRequest{
		ID: id, To: to, WithoutCopies: callerScope(ctx) != nil, OptOuts: optOuts, By: by, Reason: q.Reason, DryRun: q.DryRun,
	})
	if err != nil && len(done.Copies) > 0 {
		return nil, fmt.Errorf("only some recipients were resent, as %v: %w", done.Copies, err)
	} else if err != nil {
		return nil, err
	}
	var optedOut, withdrawn addressList
	optedOut.add(done.OptedOut...)
	withdrawn.add(done.Withdrawn...)
	skipped := slices.Concat(optedOut.describe(optedOutFormat), withdrawn.describe(withdrawnFormat))
	if len(done.To) == 0 {
		return nil, fmt.Errorf("%w to %s", queue.ErrNotResent, cmp.Or(strings.Join(skipped, "; or to "), "any of its recipients"))
	}
	out := &api.ResendResponse{Result: *api.ChangedResult(1)}
	out.DryRun = q.DryRun
	for _, text := range skipped {
		out.Warn("skipped " + text)
	}
	// The history is read afterward, so that at least one of two concurrent commands reports the other.
	if _, history, err := s.queue.Show(ctx, done.Oldest); err == nil {
		resends := s.resendsOf(ctx, s.messageView(ctx, history, nil).History)
		out.Earlier = slices.DeleteFunc(resends, func(r api.Resend) bool { return r.ID == id || slices.Contains(done.Copies, r.ID) })
	} else {
		out.Warn("cannot tell whether the message was resent before: " + err.Error())
	}
	if q.DryRun {
		for _, address := range done.To {
			out.To = append(out.To, address.String())
		}
		return out, nil
	}
	out.ID = done.Copies[0]
	if len(done.Copies) > 1 {
		out.IDs = done.Copies
	}
	return out, nil
}

// parseResendRecipients parses the addresses in a resend request.
func parseResendRecipients(texts []string) (to []mail.Address, err error) {
	for _, text := range texts {
		a, err := mail.ParseAddress(TrimInvisible(text))
		if err != nil || a.Domain == "" {
			return nil, invalidArgumentf("%q is not a valid email address; use the form user@domain", text)
		}
		to = append(to, a)
	}
	return to, nil
}
