package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// privilegedActions describes what each privilege permits.
var privilegedActions = map[string]string{
	api.PrivilegeNewRecipients:     "sending a message to an address that is not among its recipients",
	api.PrivilegeReleaseQuarantine: "delivering mail that a policy rule has put on hold",
	api.PrivilegeCredentials:       "adding a credential",
}

// parsePrivileges validates the names of privileges, and returns them sorted.
func parsePrivileges(names []string) ([]string, error) {
	for _, name := range names {
		if !slices.Contains(api.Privileges, name) {
			return nil, invalidArgumentf("unknown privilege %q; use %s", name, strings.Join(api.Privileges, " or "))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// missingPrivilege returns the error for a caller who lacks a privilege.
func missingPrivilege(privilege string) error {
	return permissionDeniedf("%s requires the privilege %q, which a cluster administrator can grant", privilegedActions[privilege], privilege)
}

// requirePrivilege returns an error if the caller is limited to applications and lacks a privilege for a message.
func (s *messageEditor) requirePrivilege(ctx context.Context, privilege string, a *event.Accepted) error {
	if callerScope(ctx) == nil || callerOf(ctx).HasPrivilege(privilege, a.Owner().String()) {
		return nil
	}
	return missingPrivilege(privilege)
}

// checkAllowedRecipients returns an error unless the caller may send a message to the addresses.
func (s *messageEditor) checkAllowedRecipients(ctx context.Context, m *allowedRecipients, to []mail.Address) error {
	for _, address := range to {
		for _, privilege := range m.privilegesFor(address) {
			if err := s.requirePrivilege(ctx, privilege, m.accepted); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadAllowedRecipients returns the destinations of the message that a request names.
func (s *messageEditor) loadAllowedRecipients(ctx context.Context, requestedID mail.MessageID) (*allowedRecipients, error) {
	id, err := mail.ParseMessageID(string(requestedID))
	if err != nil {
		return nil, invalidArgumentf("%q: %v", requestedID, err)
	}
	_, history, err := s.queue.Show(ctx, id)
	if err != nil && !errors.Is(err, leader.ErrNotFound) { // nothing has been attempted, so the outcome is not unknown
		return nil, connect.NewError(connect.CodeUnavailable, err.Error())
	}
	m := allowedRecipientsOf(s.messageView(ctx, history, nil).History)
	if m.accepted == nil {
		return nil, fmt.Errorf("%s: %w", id, leader.ErrNotFound)
	}
	return m, nil
}

// applyOwnAction is applyAction for a limited caller. It checks the release of named recipients; any other release is
// restricted by applyChange.
func (s *messageEditor) applyOwnAction(ctx context.Context, q *api.ActionRequest) (*api.Result, error) {
	if q.Action == api.ActionRelease && q.ID != "" && len(q.Recipients) > 0 {
		allowed, err := s.loadAllowedRecipients(ctx, q.ID)
		if err != nil {
			return nil, err
		}
		if err := s.requirePrivilege(ctx, api.PrivilegeReleaseQuarantine, allowed.accepted); err != nil && allowed.quarantined {
			return nil, err
		}
	}
	return s.applyAction(ctx, q)
}

// warnOfKeptQuarantine adds a warning to result if c has released a message, but not all of its recipients.
func warnOfKeptQuarantine(result *api.Result, c queue.Change, e queue.Effect) {
	const warning = `recipients that a policy rule holds stay on hold, because you lack the privilege "` + api.PrivilegeReleaseQuarantine + `"`
	if c.Action != queue.ActionRelease || e.SkipReason != "" || slices.Contains(result.Warnings, warning) {
		return
	}
	isHeld := func(r state.Recipient) bool { return r.IsQuarantined() && !r.Copy }
	if slices.ContainsFunc(e.Message.Recipients, isHeld) && c.KeepQuarantine(e.Message) {
		result.Warn(warning)
	}
}

// editOwn is editRecipients for a limited caller.
func (s *messageEditor) editOwn(ctx context.Context, q *api.EditRequest) (*api.Result, error) {
	edit, err := parseEdit(q)
	if err != nil {
		return nil, err
	}
	m, err := s.loadAllowedRecipients(ctx, q.ID)
	if err != nil {
		return nil, err
	}
	to := edit.Add
	for _, r := range edit.Replace {
		to = append(to, r.New)
	}
	if err := s.checkAllowedRecipients(ctx, m, to); err != nil {
		return nil, err
	}
	return s.editRecipients(ctx, q)
}

// resendOwn is resend for a limited caller.
func (s *messageEditor) resendOwn(ctx context.Context, q *api.ResendRequest) (*api.ResendResponse, error) {
	m, err := s.loadAllowedRecipients(ctx, q.ID)
	if err != nil {
		return nil, err
	}
	to, err := parseResendRecipients(q.To)
	if err != nil {
		return nil, err
	}
	if len(to) == 0 {
		for _, r := range m.accepted.Envelope.Recipients {
			to = append(to, r.Address)
		}
	}
	if err := s.checkAllowedRecipients(ctx, m, to); err != nil {
		return nil, err
	}
	return s.resend(ctx, q)
}
