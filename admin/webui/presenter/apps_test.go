package presenter

import (
	"testing"

	"quorumta/admin/api"
)

// The headline says why an application receives no events, and incomplete counts are marked.
func TestApplications(t *testing.T) {
	then := at("11:58:00")
	app := func(hooks ...api.ApplicationWebhook) api.ApplicationStatus {
		return api.ApplicationStatus{Name: "shop", Webhooks: hooks, ApplicationDetails: &api.ApplicationDetails{}}
	}
	noResponse := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "no answer: dial tcp 192.0.2.1:443: connect: connection refused", At: &then}
	refuses := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "500 <b>no</b>", At: &then}
	takes := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "200 OK", At: &then, Accepted: true}
	stuck := takes
	stuck.Waiting = 5
	stuck.Failure = "422 Unprocessable"
	paused, exhausted := app(), app()
	paused.Suspensions = []api.SiteSuspension{{By: "lena", At: then, Pause: true}}
	exhausted.Quotas = []api.Quota{{Unit: "messages", Limit: 3, PerSeconds: 3600, Used: new(int64(3))}}
	for _, x := range []struct {
		app        api.ApplicationStatus
		list, page string
	}{
		{app(noResponse), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: connection refused. Events are retried until their history expires."},
		{app(takes, refuses), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: 500 <b>no</b>. Events are retried until their history expires."},
		{app(stuck), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: 422 Unprocessable. The events of 5 messages are waiting. They are retried until their history expires."},
		{app(takes), "Applications", "shop | "},
		{app(api.ApplicationWebhook{Name: "new"}), "Applications", "shop | "},
		{paused, "Applications", "shop is paused | It has been paused by lena " + noon().Since(then.Time) + ". Its mail is accepted, and stays queued."},
		{exhausted, "Applications", "shop has used up its quota of messages | Further mail is deferred until earlier mail has left the period of 1h."},
	} {
		all := &api.ApplicationList{Applications: []api.ApplicationStatus{x.app}}
		list, page := NewAppsPage(noon(), all), NewAppPage(noon(), all, nil, AppAccess{})
		if got := page.Headline.String() + " | " + page.Detail.String(); got != x.page || list.Headline.String() != x.list {
			t.Errorf("headlines = %q and %q, want %q and %q", list.Headline, got, x.list, x.page)
		}
	}
	busy := &api.Counts{Recipients: 1105}
	for want, a := range map[string]api.ApplicationStatus{"1,105 | 0": {Volume: busy}, "at least 1,105 | unknown": {Volume: busy, Partial: true}, "unknown | unknown": {}} {
		row := NewAppsPage(noon(), &api.ApplicationList{Applications: []api.ApplicationStatus{a}}).Rows[0]
		if got := row.Sent.String() + " | " + row.Failed.String(); got != want {
			t.Errorf("sent and failed = %s, want %s", got, want)
		}
	}
}
