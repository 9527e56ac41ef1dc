package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/kv"
	"quorumta/security/credential"
)

// RevokeCredentialCommand is the action of a revocation in the audit log.
const RevokeCredentialCommand = "app credential revoke"

// maxCredentialLifetime limits the lifetime that a request can give.
const maxCredentialLifetime = 100 * 365 * 24 * time.Hour

// credentialManager adds, lists and revokes the credentials of applications. Its methods also serve limited callers.
type credentialManager struct {
	*clusterView
	queue        *queue.Queue
	store        *credential.Store
	applications Applications
}

// listCredentials returns the credentials of one application, or all that the caller may see.
func (s *credentialManager) listCredentials(ctx context.Context, q *api.CredentialListRequest) (*api.CredentialList, error) {
	var name string
	if q.Application != "" {
		var err error
		name, err = parseOwnApplication(ctx, q.Application)
		if err != nil {
			return nil, err
		}
	}
	s.queue.AwaitSettledEntries(ctx)
	stale, err := s.queue.StaleEntryShards()
	if err != nil {
		return nil, err
	}
	all, complete := s.store.List(ctx, name)
	all = slices.DeleteFunc(all, func(c credential.Credential) bool { return !callerScope(ctx).Has(c.Application) })
	out := &api.CredentialList{Credentials: []api.Credential{}, Stale: stale, UseUnknown: !complete && len(all) > 0}
	declared := s.applications.Configured()
	for i := range all {
		out.Credentials = append(out.Credentials, toAPICredential(&all[i], declared[all[i].Application], s.queue.Now()))
	}
	if name == "" {
		return out, nil
	}
	if err := s.checkAdd(name); err != nil {
		out.CannotAdd = err.Error()
	}
	return out, nil
}

// checkAdd returns why an application cannot get another credential, or nil.
func (s *credentialManager) checkAdd(name string) error {
	if !s.applications.Configured()[name] {
		return fmt.Errorf("the application %s has no entry; add one to \"applications\" in the configuration, and apply it first", name)
	}
	return s.store.CheckAdd(name)
}

// parseOwnApplication returns the canonical name of an application that the caller has access to.
func parseOwnApplication(ctx context.Context, text string) (string, error) {
	application, err := mail.ParseApplication(text)
	if err != nil {
		return "", invalidArgumentf("%v", err)
	}
	name := application.String()
	if !callerScope(ctx).Has(name) { // the same whether or not it exists
		return "", permissionDeniedf("%s is not one of your applications; quorumta app list shows them", name)
	}
	return name, nil
}

// toAPICredential converts a credential to its API form.
func toAPICredential(c *credential.Credential, hasEntry bool, now time.Time) api.Credential {
	out := api.Credential{
		ID: c.ID, Application: c.Application, Creator: c.Creator, Created: api.Time{Time: c.Created}, Expires: optionalTime(c.Expires),
		State: api.CredentialActive, LastUsed: optionalTime(c.LastUse.At),
	}
	if c.LastUse.Addr.IsValid() {
		out.LastAddress = c.LastUse.Addr.String()
	}
	if c.IsExpired(now) {
		out.State = api.CredentialExpired
	} else if !hasEntry {
		out.State = api.CredentialNoEntry
	}
	return out
}

// addCredential adds a credential to an application, and returns its secret.
func (s *credentialManager) addCredential(ctx context.Context, q *api.CredentialAddRequest) (*api.CredentialChange, error) {
	name, err := parseOwnApplication(ctx, q.Application)
	switch {
	case err != nil:
		return nil, err
	case callerScope(ctx) != nil && !callerOf(ctx).HasPrivilege(api.PrivilegeCredentials, name):
		return nil, missingPrivilege(api.PrivilegeCredentials)
	case q.LifetimeSeconds < 0 || q.LifetimeSeconds > api.LifetimeSeconds(maxCredentialLifetime):
		return nil, invalidArgumentf("the lifetime of a credential must be between 1s and 100y")
	}
	if err := s.checkAdd(name); err != nil {
		return nil, failedPreconditionf("%w", err)
	}
	c, secret, err := s.store.Add(ctx, name, actorName(ctx, q.By), time.Duration(q.LifetimeSeconds)*time.Second)
	switch {
	case errors.Is(err, kv.ErrLocalOnly): // it has been withdrawn, so the outcome is not unknown
		return nil, connect.NewError(connect.CodeUnavailable, "no credential was added, because its shard has no quorum; start the nodes that are down")
	case errors.Is(err, credential.ErrTooMany), errors.Is(err, credential.ErrTooNew), errors.Is(err, kv.ErrFull):
		return nil, failedPreconditionf("%w", err)
	case err != nil:
		return nil, err
	}
	return &api.CredentialChange{Credential: toAPICredential(&c, true, s.queue.Now()), Secret: secret}, nil
}

// revokeCredential revokes a credential. That of another team gives the same error as a missing one.
func (s *credentialManager) revokeCredential(ctx context.Context, q *api.CredentialRevokeRequest) (*api.CredentialChange, error) {
	if !credential.IsID(q.ID) {
		q.ID = "" // it may be a secret, which must stay out of the audit log
		return nil, invalidArgumentf("that is not the ID of a credential; quorumta app credential list shows the IDs")
	}
	list, err := s.listCredentials(ctx, &api.CredentialListRequest{})
	if err != nil {
		return nil, err
	}
	c := list.Find(q.ID)
	switch {
	case c == nil && len(list.Stale) > 0:
		return nil, connect.NewError(connect.CodeUnavailable,
			"the state of credential "+q.ID+" is unknown, because a shard has no leader; start the nodes that are down")
	case c == nil:
		return nil, api.NewError(connect.CodeNotFound,
			fmt.Errorf("the credential %s does not exist or has already been revoked; quorumta app credential list shows the others", q.ID))
	}
	if err := s.store.Revoke(ctx, credential.Ref{Application: c.Application, ID: c.ID}); err != nil {
		return nil, err
	}
	out := &api.CredentialChange{Credential: *c}
	if s.countDownMembers() > 0 {
		out.Warnings = []string{"a node is not responding; until it reaches the others, its fallback queue, if it has one, may still accept the credential"}
	}
	return out, nil
}

// addCredentialChange records the credential that was added or revoked, and shows the record to its application's team.
func addCredentialChange(a *audit.Record, response *api.CredentialChange) {
	a.Affected = []string{response.ID}
	a.Count = 1
	a.Applications = []string{response.Application}
	a.Warnings = response.Warnings
	if a.Arguments == "" {
		a.Arguments = formatField("application", response.Application)
	}
}
