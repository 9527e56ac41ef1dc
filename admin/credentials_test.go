package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestTeamsManageOnlyTheirOwnCredentials(t *testing.T) {
	h := openWithRecords(t)
	ctx := t.Context()
	privileged := api.Permissions{Operate: []string{"shop"}}
	privileged.Allow([]string{api.PrivilegeCredentials}, privileged.Operate)
	lena := h.server.ClientFor("lena", privileged)
	operator := h.server.ClientFor("max", api.Permissions{Operate: []string{"shop"}})
	viewer := h.server.ClientFor("vera", api.Permissions{View: []string{"shop"}})
	other, err := h.client.Call(ctx, api.ProcCredentialAdd, api.CredentialAddRequest{Application: "rival"})
	if err != nil {
		t.Fatal(err)
	}
	own, err := lena.Call(ctx, api.ProcCredentialAdd, api.CredentialAddRequest{Application: "Shop", LifetimeSeconds: 3600})
	if err != nil || own.Creator != "lena" || own.Expires == nil {
		t.Fatalf("adding with the privilege returned %+v, %v", own, err)
	}
	for want, err := range map[string]error{
		`the privilege "credentials"`:  errOf(operator.Call(ctx, api.ProcCredentialAdd, api.CredentialAddRequest{Application: "shop"})),
		"not one of your applications": errOf(lena.Call(ctx, api.ProcCredentialAdd, api.CredentialAddRequest{Application: "rival"})),
		"has no entry":                 errOf(h.client.Call(ctx, api.ProcCredentialAdd, api.CredentialAddRequest{Application: "typo"})),
		"permission denied for vera":   errOf(viewer.Call(ctx, api.ProcCredentialRevoke, api.CredentialRevokeRequest{ID: own.ID})),
		"does not exist":               errOf(lena.Call(ctx, api.ProcCredentialRevoke, api.CredentialRevokeRequest{ID: other.ID})),
		"not the ID":                   errOf(lena.Call(ctx, api.ProcCredentialRevoke, api.CredentialRevokeRequest{ID: own.Secret})),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if list, err := viewer.Call(ctx, api.ProcCredentialList, api.CredentialListRequest{}); err != nil || len(list.Credentials) != 1 || list.Find(own.ID) == nil {
		t.Errorf("the team's list is %+v, %v", list, err)
	}
	revoke := api.CredentialRevokeRequest{ID: own.ID}
	if err := errOf(operator.Call(ctx, api.ProcCredentialRevoke, revoke)); err != nil {
		t.Fatal(err)
	}
	if err := errOf(operator.Call(ctx, api.ProcCredentialRevoke, revoke)); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the second revocation returned %v", err)
	}

	records, err := viewer.Call(ctx, api.ProcAuditList, api.AuditRequest{Classes: []string{"admin"}})
	if err != nil {
		t.Fatal(err)
	}
	var actions []string
	for _, r := range records.Records {
		actions = append(actions, r.Action+" "+strings.Join(r.Affected, " "))
	}
	if slices.Sort(actions); !slices.Equal(actions, []string{"app credential add " + own.ID, "app credential revoke " + own.ID}) {
		t.Errorf("the team's audit log has %q", actions)
	}
	all := respond(t, h.server.inProcess, api.Permissions{Role: api.StoredRole("admin")}, "AuditList", "{}")
	if strings.Contains(all, own.Secret) || !strings.Contains(all, other.ID) {
		t.Errorf("the audit log has a secret, or lacks an ID: %s", all)
	}
}
