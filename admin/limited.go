package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// scopeKey is the context key of a limited caller's *syntax.Scope.
type scopeKey struct{}

// withScope returns a context that limits a request to the mail of some applications.
func withScope(ctx context.Context, applications []string) context.Context {
	return context.WithValue(ctx, scopeKey{}, &syntax.Scope{Apps: applications})
}

// permissionDeniedf formats an error with the code PermissionDenied.
func permissionDeniedf(format string, args ...any) error {
	return api.NewError(connect.CodePermissionDenied, fmt.Errorf("permission denied: "+format, args...))
}

// ownsMessage reports whether a message exists and belongs to one of the caller's applications. A message that consists
// only of copies does not count. Without a leader, another application's message gives the same error as a missing one.
func (s *messageReader) ownsMessage(ctx context.Context, id mail.MessageID) (bool, error) {
	m, records, stale, err := s.queue.Lookup(ctx, id)
	switch {
	case errors.Is(err, leader.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	}
	a := acceptanceOf(id, m, records)
	own := a != nil && callerScope(ctx).Has(a.Owner().String()) && !a.IsOnlyCopies()
	if !own && stale {
		return false, queue.NotFoundError(id, stale)
	}
	return own, nil
}

// acceptanceOf returns the event that accepted a message, or nil if its history lacks it. m is nil if it has completed.
func acceptanceOf(id mail.MessageID, m *state.Message, records []state.Record) *event.Accepted {
	if m != nil {
		return &m.Accepted
	}
	for _, r := range records {
		if a, ok := r.Event.(*event.Accepted); ok && a.ID == id {
			return a
		}
	}
	return nil
}

// checkOwnMessage returns an error unless the ID in a request is empty or names one of the caller's messages. The error
// is the same for another application's message as for none.
func (s *messageReader) checkOwnMessage(ctx context.Context, requestedID mail.MessageID) error {
	if requestedID == "" {
		return nil
	}
	id, err := mail.ParseMessageID(string(requestedID))
	if err != nil {
		return invalidArgumentf("%q: %v", requestedID, err)
	}
	switch own, err := s.ownsMessage(ctx, id); {
	case err != nil: // nothing has been attempted, so this must not count as an unknown outcome
		return connect.NewError(connect.CodeUnavailable, err.Error())
	case !own:
		return fmt.Errorf("%s: %w", id, leader.ErrNotFound)
	}
	return nil
}

// ownerChecker is a service that acts on single messages.
type ownerChecker interface {
	checkOwnMessage(context.Context, mail.MessageID) error
}

// requireOwnMessage wraps a procedure so that a request can name only one of the caller's messages. Without an ID, the
// procedure must pass the scope to the queue.
func requireOwnMessage[S ownerChecker, Q, A any](f unaryFunc[S, Q, A], id func(*Q) mail.MessageID) unaryFunc[S, Q, A] {
	return func(s S, ctx context.Context, q *Q) (*A, error) {
		if err := s.checkOwnMessage(ctx, id(q)); err != nil {
			return nil, err
		}
		return f(s, ctx, q)
	}
}

// searchOwn is searchMessages for a limited caller.
func (s *messageReader) searchOwn(ctx context.Context, q *api.SearchRequest) (out *api.Search, err error) {
	q.Cursor, err = s.cursors.unseal(q.Cursor)
	if err != nil {
		return nil, err
	}
	out, err = s.searchMessages(ctx, q)
	if err != nil {
		return nil, err
	}
	if n := len(out.Messages); n == 0 || out.Cursor != string(out.Messages[n-1].ID) {
		out.Cursor = s.cursors.seal(out.Cursor)
	}
	return out, nil
}

// listOwn is listMessages for a limited caller.
func (s *messageReader) listOwn(ctx context.Context, q *api.ListRequest) (out *api.ListResponse, err error) {
	q.Cursor, err = s.cursors.unseal(q.Cursor)
	if err != nil {
		return nil, err
	}
	out, err = s.listMessages(ctx, q)
	if err != nil {
		return nil, err
	}
	if n := len(out.Messages); n == 0 || out.Cursor != string(out.Messages[n-1].ID) {
		out.Cursor = s.cursors.seal(out.Cursor)
	}
	for i := range out.Messages {
		hideSharedReasons(&out.Messages[i])
	}
	return out, nil
}

// countOwn is countMessages for a limited caller.
func (s *messageReader) countOwn(ctx context.Context, q *api.CountRequest) (*api.QueueTotals, error) {
	out, err := s.countMessages(ctx, q)
	if err != nil {
		return nil, err
	}
	out.Suspended = nil // it lists the shards with restored mail of any application
	return out, nil
}

// showOwn is showMessage for a limited caller. It omits routes, which describe the configuration and the state of
// shared destinations.
func (s *messageReader) showOwn(ctx context.Context, q *api.ShowRequest) (*api.ShowResponse, error) {
	q.Routes = false
	out, err := s.showMessage(ctx, q)
	if err == nil && out.Message != nil {
		hideSharedReasons(out.Message)
	}
	return out, err
}

// visibleWaitKinds lists the kinds of wait reasons whose text is about the waiting message alone.
var visibleWaitKinds = []string{"release", "time", "date", "sweep", "connection"}

// hideSharedReasons clears the text of each wait reason whose kind is not in visibleWaitKinds, since it can quote a
// reply to another message, and that of a hold by a rule whose name the caller cannot see.
func hideSharedReasons(m *api.Message) {
	isSecretHold := func(a api.PolicyAction) bool { return a.Hold && a.Rule == "" }
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if w := r.WaitReason; w != nil && (!slices.Contains(visibleWaitKinds, w.Kind) || slices.ContainsFunc(r.PolicyActions, isSecretHold)) {
			w.Reason = ""
		}
	}
}

// listOwnAudit is listAudit for a limited caller. It returns the records that cover nothing but the caller's mail:
// those that name only the caller's messages, and bulk actions that were confined to the caller's applications.
// Reads and logins are left out, and so are the numbers, which would reveal the activity of others.
func (s *Auditor) listOwnAudit(ctx context.Context, q *api.AuditRequest) (*api.AuditResponse, error) {
	owners := ownerCache{messages: s.messages}
	out, err := s.findAuditRecords(ctx, q, []audit.Class{audit.Admin, audit.Mail, audit.Denied}, func(a *audit.Record) (bool, error) {
		if len(a.Applications) > 0 {
			return scopeIncludesAll(callerScope(ctx), a.Applications), nil
		}
		if len(a.Affected) == 0 || a.Count > len(a.Affected) {
			return false, nil
		}
		for _, name := range a.Affected {
			if own, err := owners.owns(ctx, mail.MessageID(name)); !own {
				return false, err
			}
			if secret, err := s.messages.mentionsCopy(ctx, mail.MessageID(name), a.Arguments); secret || err != nil {
				return false, err
			}
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	for i := range out.Records {
		out.Records[i].Number = 0
		out.Records[i].Repeats = 0
	}
	return out, nil
}
