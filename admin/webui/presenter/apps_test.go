package presenter

import (
	"testing"

	"quorumta/admin/api"
)

// The headline says why an application receives no events, and incomplete counts are marked.
func TestApplications(t *testing.T) {
	then := at("11:58:00")
	app := func(hooks ...api.ApplicationWebhook) AppInput {
		return AppInput{Application: api.Application{Name: "shop", Keys: 1, Webhooks: hooks}}
	}
	noResponse := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "no answer: dial tcp 192.0.2.1:443: connect: connection refused", At: &then}
	refuses := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "500 <b>no</b>", At: &then}
	takes := api.ApplicationWebhook{Name: "orders", Host: "shop.example", LastResponse: "200 OK", At: &then, Accepted: true}
	stuck := takes
	stuck.Waiting = 5
	stuck.Failure = "422 Unprocessable"
	for _, x := range []struct {
		app        AppInput
		list, page string
	}{
		{app(noResponse), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: connection refused. Events are retried until their history expires."},
		{app(takes, refuses), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: 500 <b>no</b>. Events are retried until their history expires."},
		{app(stuck), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: 422 Unprocessable. The events of 5 messages are waiting. They are retried until their history expires."},
		{app(takes), "Applications that use the HTTP API", "shop receives delivery events by webhook | "},
		{app(api.ApplicationWebhook{Name: "new"}), "Applications that use the HTTP API", "shop receives delivery events by webhook | "},
		{app(), "Applications that use the HTTP API", "shop has no webhook | The application can poll the API for delivery events instead."},
	} {
		list, page := NewAppsPage(noon(), []AppInput{x.app}, true), NewAppPage(noon(), &x.app)
		if got := page.Headline.String() + " | " + page.Detail.String(); got != x.page || list.Headline.String() != x.list {
			t.Errorf("headlines = %q and %q, want %q and %q", list.Headline, got, x.list, x.page)
		}
	}
	for responded, want := range map[bool]string{true: "No application has an API key", false: "The HTTP API is not enabled"} {
		if got := NewAppsPage(noon(), nil, responded).Headline.String(); got != want {
			t.Errorf("AppsOf(no applications).Headline = %q, want %q", got, want)
		}
	}
	rows := []api.TopRow{{Name: "news"}, {Name: "shop", Counts: api.Counts{Recipients: 1105, Failed: 5}}}
	for want, top := range map[string]*api.TopResponse{
		"1,105 | 5": {Rows: rows, NameCount: 3}, "at least 1,105 | at least 5": {Rows: rows, Partial: true},
		"0 | 0": {Rows: rows[:1], NameCount: 1}, "at least 0 | at least 0": {Rows: rows[:1], NameCount: 2}, "unknown | unknown": nil,
	} {
		busy := app()
		busy.Mail = top
		if sent, failed := busy.mailCounts(); sent.String()+" | "+failed.String() != want {
			t.Errorf("mailCounts() = %q, %q, want %s", sent, failed, want)
		}
	}
}
