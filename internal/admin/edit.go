package admin

import (
	"context"
	"errors"
	"fmt"

	"quorumta/internal/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// rerouteMessages overrides the next hops of one message or of the selected messages.
func (s *Server) rerouteMessages(ctx context.Context, q *api.RerouteRequest) (*api.Done, error) {
	if err := s.checkHosts(q.Hosts); err != nil {
		return nil, err
	}
	by := actorName(ctx, q.By)
	switch {
	case by == "":
		return nil, invalid("the request must name a user in its \"by\" field, for the audit log")
	case q.ID == "" && q.Selection == (api.Selection{}) && !q.All:
		return nil, invalid("no messages selected; give a message ID or a selection, or set \"all\" to select every message")
	case q.ID == "":
		return partialResult(s.queue.RerouteAll(ctx, queue.Selection(q.Selection), q.Hosts, by, q.Reason))
	}
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalid("%q: %v", q.ID, err)
	}
	if err := s.queue.Reroute(ctx, id, q.Hosts, by, q.Reason); err != nil {
		return nil, err
	}
	return &api.Done{Count: 1}, nil
}

// bounceMessages returns one message, or the selected messages, to their senders.
func (s *Server) bounceMessages(ctx context.Context, q *api.BounceRequest) (*api.Done, error) {
	by := actorName(ctx, q.By)
	switch {
	case by == "":
		return nil, invalid("the request must name a user in its \"by\" field, for the audit log")
	case s.bounce == nil:
		return nil, invalid("this node does not deliver mail; send the request to another node")
	case q.ID == "" && q.Selection == (api.Selection{}) && !q.All:
		return nil, invalid("no messages selected; give a message ID or a selection, or set \"all\" to select every message")
	case q.ID == "":
		return s.bounceAll(ctx, q, by)
	}
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalid("%q: %v", q.ID, err)
	}
	return &api.Done{Count: 1}, s.bounce(ctx, id, by, q.Reason)
}

// bounceAll bounces the selected messages. It skips those with a null sender, and lists in Done.Left why the
// queue refused any others.
func (s *Server) bounceAll(ctx context.Context, q *api.BounceRequest, by string) (*api.Done, error) {
	done := &api.Done{}
	for cursor := ""; ; {
		page, err := s.queue.List(ctx, queue.Selection(q.Selection), cursor, 100)
		if err != nil {
			return done, fmt.Errorf("stopped after bouncing %d messages: %w", done.Count, err)
		}
		for _, m := range page.Messages {
			if m.Accepted.Envelope.From.IsNull() {
				continue
			}
			err := s.bounce(ctx, m.Accepted.ID, by, q.Reason)
			switch {
			case err == nil:
				done.Count++
			case errors.Is(err, queue.ErrRefused):
				done.Skipped = append(done.Skipped, err.Error())
			case !errors.Is(err, queue.ErrNotFound):
				return done, fmt.Errorf("stopped at %s after bouncing %d messages: %w", m.Accepted.ID, done.Count, err)
			}
		}
		if cursor = page.Cursor; cursor == "" {
			return done, nil
		}
	}
}

// editRecipients drops, adds or replaces recipients of a queued message.
func (s *Server) editRecipients(ctx context.Context, q *api.EditRequest) (*api.Done, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalid("the request must name a user in its \"by\" field, for the audit log")
	}
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalid("%q: %v", q.ID, err)
	}
	w, err := parseEdit(q)
	if err != nil {
		return nil, err
	}
	if err := s.queue.Edit(ctx, id, w, by, q.Reason); err != nil {
		return nil, err
	}
	return &api.Done{Count: 1}, nil
}

// parseEdit parses the addresses in an edit request and returns the first error.
func parseEdit(q *api.EditRequest) (w queue.Wish, err error) {
	read := func(text string) mail.Address {
		a, parseErr := mail.ParseAddress(text)
		switch {
		case err != nil:
		case parseErr != nil:
			err = invalid("%q: %v", text, parseErr)
		case a.IsNull():
			err = invalid("a recipient address must not be empty")
		}
		return a
	}
	for _, text := range q.Drop {
		w.Drop = append(w.Drop, read(text))
	}
	for _, text := range q.Add {
		w.Add = append(w.Add, read(text))
	}
	for _, r := range q.Replace {
		w.Replace = append(w.Replace, queue.Replacement{Old: read(r.Old), New: read(r.New)})
	}
	return w, err
}

// editEvents returns one API event for each recipient that was dropped, replaced or added.
func editEvents(base api.Event, e *event.Edited, to []string) []api.Event {
	out := perRecipient(base, e.Drop, to)
	for i := range e.Add {
		one := base
		if n := e.Add[i].Instead; n > 0 {
			one.Recipient = recipientAddress(to, n-1)
		}
		one.Into = []string{e.Add[i].Address.String()}
		out = append(out, one)
	}
	return out
}

// maxResendRecipients is the maximum number of recipients in a resend request.
const maxResendRecipients = 1000

// resend queues a completed message again and returns the ID of the new message.
func (s *Server) resend(ctx context.Context, q *api.ResendRequest) (*api.Resent, error) {
	by := actorName(ctx, q.By)
	id, err := mail.ParseMessageID(string(q.ID))
	switch {
	case by == "":
		return nil, invalid("the request must name a user in its \"by\" field, for the audit log")
	case err != nil:
		return nil, invalid("%q: %v", q.ID, err)
	case len(q.To) > maxResendRecipients:
		return nil, invalid("too many recipients; the maximum is %d", maxResendRecipients)
	}
	var to []mail.Address
	for _, text := range q.To {
		a, err := mail.ParseAddress(text)
		if err != nil || a.Domain == "" {
			return nil, invalid("%q is not a valid email address; use the form user@domain", text)
		}
		to = append(to, a)
	}
	resent, err := s.queue.Resend(ctx, id, to, by, q.Reason)
	return &api.Resent{ID: resent}, err
}
