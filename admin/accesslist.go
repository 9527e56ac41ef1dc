package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/mail"
)

// Accounts is what the configuration says about access. Both fields are required.
type Accounts struct {
	// List returns the logins, API keys and web users of all nodes, and the reasons why some may be missing.
	List func(context.Context) (all []api.Account, missing []string)
	// DescribeCredential says what a credential of the application may do.
	DescribeCredential func(application string) string
}

// lastLoginTimeout limits the search of the audit log for the last logins.
const lastLoginTimeout = 5 * time.Second

// listAccess returns everything that gives access to the cluster, and the names that are blocked from the web UI.
func (s *AccessManager) listAccess(ctx context.Context, _ *struct{}) (*api.AccessList, error) {
	m := s.node.Map()
	out := &api.AccessList{Access: []api.Access{}, Accounts: []api.Account{}, Blocked: s.blockedNames(), Stale: s.isMapStale()}
	since := trustedSince(m.Authorities)
	out.CASince = optionalTime(since)
	for _, a := range m.Access {
		out.Access = append(out.Access, describeAccess(a, since))
	}
	if m.InitialAdminCutoff != 0 {
		out.InitialSince = &api.Time{Time: time.Unix(m.InitialAdminCutoff, 0)}
	}
	accounts, missing := s.accounts.List(ctx)
	out.Accounts = append(out.Accounts, accounts...)
	out.Missing = missing
	s.addCredentials(ctx, out)
	s.addWebUse(ctx, out)
	slices.SortStableFunc(out.Accounts, func(a, b api.Account) int {
		return cmp.Or(cmp.Compare(strings.ToLower(a.Kind), strings.ToLower(b.Kind)), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return out, nil
}

// addCredentials adds the credentials of applications to a list.
func (s *AccessManager) addCredentials(ctx context.Context, out *api.AccessList) {
	list, err := s.credentials.listCredentials(ctx, &api.CredentialListRequest{})
	if err != nil {
		out.Missing = append(out.Missing, "the credentials of applications are unknown: "+errorText(err))
		return
	}
	if len(list.Stale) > 0 {
		out.Missing = append(out.Missing, "the credentials of applications may be out of date, because a shard has no leader that this node can reach")
	}
	for _, c := range list.Credentials {
		permissions := s.accounts.DescribeCredential(c.Application)
		if c.State == api.CredentialExpired {
			permissions = "none, because it has expired"
		}
		out.Accounts = append(out.Accounts, api.Account{
			Kind: api.AccountCredential, Name: c.Application, ID: c.ID, Application: c.Application, Permissions: permissions,
			By: c.Creator, Issued: new(c.Created), Expires: c.Expires, LastUsed: c.LastUsed,
		})
	}
}

// addWebUse marks the web users who are blocked, and adds the last logins of web users, certificates and tokens.
func (s *AccessManager) addWebUse(ctx context.Context, out *api.AccessList) {
	blocked := map[string]bool{}
	for _, b := range out.Blocked {
		blocked[b.Name] = true
	}
	// unseen holds the fields that await a time, by the name that the audit log has for their login.
	unseen := map[string][]**api.Time{}
	for i := range out.Access {
		a := &out.Access[i]
		name := mail.FoldLogin(a.Kind + " " + a.Name)
		unseen[name] = append(unseen[name], &a.LastUsed)
	}
	for i := range out.Accounts {
		a := &out.Accounts[i]
		if a.Kind != api.AccountWebUser && a.Kind != api.AccountWebRole {
			continue
		}
		unseen[a.Name] = append(unseen[a.Name], &a.LastUsed)
		if blocked[a.Name] {
			a.Permissions = "none, because the name is blocked"
		}
	}
	if len(unseen) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastLoginTimeout)
	defer cancel()
	missing := s.trail.Each(ctx, audit.Filter{Classes: []audit.Class{audit.Login}}, func(r *audit.Record) bool {
		name := mail.FoldLogin(r.By)
		if r.Action == audit.ActionConnect && strings.HasPrefix(r.Arguments, "web UI") {
			name = "certificate " + name
		}
		for _, field := range unseen[name] {
			*field = optionalTime(r.At)
		}
		delete(unseen, name)
		return len(unseen) > 0
	})
	if missing != "" {
		out.Missing = append(out.Missing, "the last logins may be missing or out of date: "+missing)
	}
}
