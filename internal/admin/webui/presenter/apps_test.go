package presenter

import (
	"testing"

	"quorumta/internal/admin/api"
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
	for _, x := range []struct {
		app        AppInput
		list, page string
	}{
		{app(noResponse), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: connection refused. Events are retried, and none are skipped."},
		{app(takes, refuses), "1 webhook is failing", "Webhook orders of shop is failing | shop.example: 500 <b>no</b>. Events are retried, and none are skipped."},
		{app(takes), "Applications that use the HTTP API", "shop receives delivery events by webhook | "},
		{app(api.ApplicationWebhook{Name: "new"}), "Applications that use the HTTP API", "shop receives delivery events by webhook | "},
		{app(), "Applications that use the HTTP API", "shop has no webhook | The application can poll the API for delivery events instead."},
	} {
		list, page := AppsOf(noon(), []AppInput{x.app}, true), AppOf(noon(), &x.app)
		if got := page.Headline.String() + " | " + page.Detail.String(); got != x.page || list.Headline.String() != x.list {
			t.Errorf("headlines = %q and %q, want %q and %q", list.Headline, got, x.list, x.page)
		}
	}
	for responded, want := range map[bool]string{true: "No application has an API key", false: "The HTTP API is not enabled"} {
		if got := AppsOf(noon(), nil, responded).Headline.String(); got != want {
			t.Errorf("AppsOf(no applications).Headline = %q, want %q", got, want)
		}
	}
	busy := app()
	busy.Mail = &api.Search{Messages: []api.Found{{State: "failed"}, {State: "delivered"}}, Cursor: "x"}
	if sent, failed := busy.mailCounts(); sent.String() != "more than 2" || failed.String() != "more than 1" {
		t.Errorf("mailCounts() = %q, %q, want more than 2 and more than 1", sent, failed)
	}
}
