package presenter

import (
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// The heading is the name, the notices say why an application needs attention, and incomplete counts are marked.
func TestApplications(t *testing.T) {
	then := at("11:58:00")
	app := func(hooks ...api.ApplicationWebhook) api.ApplicationStatus {
		return api.ApplicationStatus{Name: "shop", Webhooks: hooks, Suspensions: []api.SiteSuspension{}, ApplicationDetails: &api.ApplicationDetails{}}
	}
	noResponse := api.ApplicationWebhook{
		Name: "orders", Host: "shop.example", LastResponse: "no answer: dial tcp 192.0.2.1:443: connect: connection refused", At: &then,
	}
	refuses := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "500 <b>no</b>", At: &then}
	takes := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "200 OK", At: &then, Accepted: true}
	stuck := takes
	stuck.Waiting = 5
	stuck.Failure = "422 Unprocessable"
	paused, exhausted := app(), app()
	paused.Suspensions = []api.SiteSuspension{{By: "lena", At: then, Pause: true}}
	exhausted.Quotas = []api.Quota{{Unit: "messages", Limit: 3, PerSeconds: 3600, Used: new(int64(3))}}
	both := exhausted
	both.Suspensions = paused.Suspensions
	uncounted, holding, lockedOut, recovered := app(), app(), app(), app()
	uncounted.Quotas = []api.Quota{{Unit: "messages", Limit: 3, PerSeconds: 3600}}
	quotaAlert := api.Alert{ID: "QuorumtaApplicationOverQuota/shop", Application: "shop", Since: then, Action: "Run quorumta rate list."}
	holding.Exceeded = &api.ExceededLimit{Name: "runaway", At: then}
	holding.Alerts = []api.Alert{quotaAlert}
	recovered.Alerts = holding.Alerts
	lockedOut.Alerts = []api.Alert{{Name: "QuorumtaApplicationCannotLogIn", Summary: "Application shop cannot log in", Action: "Run quorumta search."}}
	const attention = "1 application needs attention"
	for _, x := range []struct {
		app                    api.ApplicationStatus
		headline, state, issue string
		issues                 int
	}{
		{app(noResponse), attention, "Needs attention", "Webhook orders of shop is failing shop.example: connection refused. Events are retried until their history expires.", 1},
		{app(takes, refuses), attention, "Needs attention", "shop.example: 500 <b>no</b>. Events are retried", 1},
		{app(stuck), attention, "Needs attention", "shop.example: 422 Unprocessable. The events of 5 messages are waiting. They are retried", 1},
		{app(takes), "Applications", "Active", "", 0},
		{app(api.ApplicationWebhook{Name: "new"}), "Applications", "Active", "", 0},
		{paused, attention, "Paused", "shop is paused It has been paused by lena " + noon().Since(then.Time), 1},
		{exhausted, attention, "Over quota", "shop is over its quota: new mail is rejected for now and not queued", 1},
		{both, attention, "Paused, Over quota", "It has used 3 of 3 messages per 1h.", 2},
		{uncounted, "Applications", "Unknown", "", 0},
		{holding, attention, "Over quota", "is accepted, and then held or discarded. It last exceeded the limit runaway", 1},
		{recovered, "Applications", "Active", "shop was over its quota", 1},
		{lockedOut, attention, "Needs attention", "Application shop cannot log in", 1},
	} {
		all := &api.ApplicationList{Applications: []api.ApplicationStatus{x.app}}
		list, page := NewAppsPage(noon(), all), NewAppPage(noon(), all, nil, AppAccess{})
		var labels []string
		for _, state := range page.States {
			labels = append(labels, state.Label())
		}
		if page.Name.String() != "shop" || list.Headline.String() != x.headline || strings.Join(labels, ", ") != x.state || !slices.Equal(list.Rows[0].States, page.States) {
			t.Errorf("%q: the page is %q with %q, and the list %q with %q; want %q with %q", x.issue, page.Name, labels, list.Headline, list.Rows[0].States, x.headline, x.state)
		}
		var text string
		for _, issue := range page.Issues {
			text += NewLine(issue.Title, issue.Text, " ", issue.Advice).String()
		}
		if len(page.Issues) != x.issues || !strings.Contains(text, x.issue) || strings.Contains(text, "quorumta ") || strings.Contains(text, "deferred") {
			t.Errorf("the %d issues are %q, want %d with %q, and neither a command nor a deferral", len(page.Issues), text, x.issues, x.issue)
		}
	}
	busy := &api.Counts{Recipients: 1105}
	for want, a := range map[string]api.ApplicationStatus{
		"1,105 | 0": {Volume: busy}, "at least 1,105 | unknown": {Volume: busy, Partial: true}, "unknown | unknown": {},
	} {
		row := NewAppsPage(noon(), &api.ApplicationList{Applications: []api.ApplicationStatus{a}}).Rows[0]
		if got := row.Recipients.String() + " | " + row.Failed.String(); got != want {
			t.Errorf("recipients and failed = %s, want %s", got, want)
		}
	}
}

// Only an accepted event shows that a webhook works, and only a failing one is an issue on the overview.
func TestWebhookStates(t *testing.T) {
	then := at("11:58:00")
	for want, hook := range map[string]api.ApplicationWebhook{
		"1 OK":                 {LastResponse: "200 OK", At: &then, Accepted: true},
		"1 stopped":            {LastResponse: "200 OK", At: &then, Accepted: true, Stopped: true},
		"1 unknown":            {LastResponse: "200 OK", At: &then, Accepted: true, Uncertain: true},
		"1 with no events yet": {},
		"orders: 500 No":       {Name: "orders", LastResponse: "500 No", At: &then},
	} {
		list := &api.ApplicationList{Applications: []api.ApplicationStatus{{Name: "shop", Webhooks: []api.ApplicationWebhook{hook}}}}
		if got := NewAppsPage(noon(), list).Rows[0].Webhooks.String(); got != want {
			t.Errorf("the webhooks are %q, want %q", got, want)
		}
		issues := overviewIssues(noon(), &OverviewInput{Status: &api.Status{}, Applications: list}, &api.Sites{}, nil)
		isShown := slices.ContainsFunc(issues, func(x Issue) bool { return x.Title.String() == "Webhook orders of shop is failing" })
		if isShown != (hook.Name != "") {
			t.Errorf("%s: the overview has the issues %v", want, issues)
		}
	}
}
