package admin

import (
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
)

func TestBulkActionsOfTeams(t *testing.T) {
	h := openWithRecords(t)
	h.bounce = func(mail.MessageID) error { return nil }
	h.addMail(t, "shop")
	h.addMail(t, "rival")
	team := func(applications ...string) *api.Client {
		return h.server.ClientFor("ann", api.Permissions{Operate: applications})
	}
	shop, rival, both := team("shop"), team("rival"), team("rival", "shop")
	const typo, foreign = "no queued or recent mail has the application shpo", " is not one of the applications"
	for _, x := range []struct {
		reason          string
		client          *api.Client
		selection       api.Selection
		warning, seenBy string
	}{
		{"team", shop, api.Selection{}, "", "shop both"},
		{"two-teams", both, api.Selection{}, "", "both"},
		{"narrowed", both, api.Selection{App: "rival"}, "", "rival both"},
		{"foreign", shop, api.Selection{App: "rival"}, "rival" + foreign, "shop both"},
		{"unused", shop, api.Selection{App: "shpo"}, "shpo" + foreign, "shop both"},
		{"team-login", shop, api.Selection{Login: "bob"}, "no queued or recent mail of your applications has the login bob", "shop both"},
		{"everything", h.client, api.Selection{}, "", ""},
		{"flag", h.client, api.Selection{App: "Shop"}, "", "shop both"},
		{"query", h.client, api.Selection{Query: "application:shop"}, "", "shop both"},
		{"no-match", h.client, api.Selection{App: "shop", Domain: "none.example"}, "", "shop both"},
		{"negated", h.client, api.Selection{Query: "-application:shop"}, "", ""},
		{"excluding", h.client, api.Selection{App: "shop", Query: "-application:rival"}, "", "both"},
		{"typo", h.client, api.Selection{App: "shpo"}, typo, ""},
		{"query-typo", h.client, api.Selection{Query: "application:shpo"}, typo, ""},
	} {
		held, err := x.client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{
			Action: api.ActionHold, Selection: x.selection, All: true, By: "ann", Reason: x.reason,
		})
		bounced, bounceErr := x.client.Change(t.Context(), api.ProcQueueBounce,
			api.BounceRequest{Selection: x.selection, All: true, By: "ann", Reason: x.reason})
		got := strings.Join(held.Warnings, "; ")
		if err != nil || bounceErr != nil || !strings.HasPrefix(got, x.warning) ||
			(got == "") != (x.warning == "") || !slices.Equal(held.Warnings, bounced.Warnings) {
			t.Errorf("%s: hold gave %q, %v and bounce %q, %v; want the warning %q", x.reason, got, err, bounced.Warnings, bounceErr, x.warning)
		}
		for name, reader := range map[string]*api.Client{"shop": shop, "rival": rival, "both": both} {
			log, err := reader.Call(t.Context(), api.ProcAuditList, api.AuditRequest{})
			if err != nil {
				t.Fatal(err)
			}
			want := 0
			if strings.Contains(x.seenBy, name) {
				want = 2
			}
			if seen := slices.DeleteFunc(log.Records, func(a api.AuditRecord) bool { return a.Reason != x.reason }); len(seen) != want {
				t.Errorf("%s: the audit log of %s has %+v, want %d records", x.reason, name, seen, want)
			}
		}
	}
}
