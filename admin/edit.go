package admin

import (
	"context"
	"fmt"
	"slices"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// editRecipients drops, adds or replaces recipients of a queued message.
func (s *Server) editRecipients(ctx context.Context, q *api.EditRequest) (*api.Result, error) {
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
	w.WithoutCopies = s.callerScope(ctx) != nil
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
func (s *Server) checkNewRecipients(ctx context.Context, id mail.MessageID, w queue.RecipientEdit) error {
	to := slices.Clone(w.Add)
	for _, r := range w.Replace {
		to = append(to, r.New)
	}
	if len(to) == 0 {
		return nil
	}
	_, skipped, err := s.splitOptOuts(ctx, id, to)
	if skipped.count > 0 {
		return fmt.Errorf("%w: it adds %s", queue.ErrRefused, skipped.describe())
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

// maxResendRecipients is the maximum number of recipients in a resend request.
const maxResendRecipients = 1000

// resend queues a completed message again and returns the ID of the new message.
func (s *Server) resend(ctx context.Context, q *api.ResendRequest) (*api.ResendResponse, error) {
	by := actorName(ctx, q.By)
	id, err := mail.ParseMessageID(string(q.ID))
	switch {
	case by == "":
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	case err != nil:
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	case len(q.To) > maxResendRecipients:
		return nil, invalidArgumentf("too many recipients; the maximum is %d", maxResendRecipients)
	}
	to, err := parseResendRecipients(q.To)
	if err != nil {
		return nil, err
	}
	to, skipped, err := s.splitOptOuts(ctx, id, to)
	if err != nil {
		return nil, err
	}
	if len(to) == 0 {
		return nil, fmt.Errorf("%w to %s", queue.ErrNotResent, skipped.describe())
	}
	_, history, err := s.queue.Show(ctx, id)
	if err != nil {
		return nil, err
	}
	out := &api.ResendResponse{Result: *api.ChangedResult(1), Earlier: s.resendsOf(ctx, s.messageView(ctx, history, nil).History)}
	out.DryRun = q.DryRun
	skipped.addWarningTo(&out.Result)
	if q.DryRun {
		out.To, err = s.previewResend(ctx, id, to)
	} else {
		out.ID, err = s.queue.Resend(ctx, id, to, by, q.Reason)
	}
	return out, err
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

// previewResend returns the recipients for a dry run of resend.
func (s *Server) previewResend(ctx context.Context, id mail.MessageID, to []mail.Address) (addresses []string, err error) {
	recipients, err := s.queue.CheckResend(ctx, id, to)
	for _, r := range recipients {
		addresses = append(addresses, r.Address.String())
	}
	return addresses, err
}
