package presenter

import (
	"strings"

	"quorumta/internal/admin/api"
)

// AppInput is an application with its mail of the last day. Mail is nil if that is not available yet.
type AppInput struct {
	api.Application
	Mail *api.Search
}

// Apps is the data of the applications page.
type Apps struct {
	Headline, Detail Line
	Issues           []Issue
	Rows             []AppRow
}

// AppRow is one application in the list.
type AppRow struct {
	Name, Sent, Failed, Webhooks Line
	Suppressed                   string
	Keys                         int
}

// App is the data of one application's page.
type App struct {
	Headline, Detail Line
	Actions          []Button
	Facts            []Fact
	Webhooks         []WebhookRow
	Suppressions     []SuppressionRow
	// Others is the number of suppressions that are not listed.
	Others int
}

// WebhookRow is one webhook of an application.
type WebhookRow struct {
	Name, Host, Events, At string
	Response               Line
	State                  State
}

// SuppressionRow is one suppressed recipient.
type SuppressionRow struct {
	// Plain is the raw address, for use in forms.
	Plain        string
	Address      Line
	Reason       Line
	Since, Until string
}

// AppURL returns the path of an application's page.
func AppURL(name string) string { return "/app/" + escape(name) }

// AppsOf builds the applications page, with failing webhooks and mail counts. responded is whether any node
// serves the HTTP API.
func AppsOf(c Clock, all []AppInput, responded bool) Apps {
	out := Apps{Headline: Of("Applications that use the HTTP API")}
	for i := range all {
		a := &all[i]
		for j := range a.Webhooks {
			if w := &a.Webhooks[j]; webhookFailing(w) {
				out.Issues = append(out.Issues, Issue{
					Class: "failed", Title: Of("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing"),
					Text: Of(": ", lastResponse(w), ". Events are retried, and none are skipped."), Link: Of(TextLink(AppURL(a.Name), "View application")),
				})
			}
		}
		sent, failed := a.mailCounts()
		out.Rows = append(out.Rows, AppRow{
			Name: Of(NameLink(AppURL(a.Name), a.Name)), Sent: sent, Failed: failed, Webhooks: a.webhookStatus(),
			Suppressed: Count(uint64(a.Suppressed)), Keys: a.Keys,
		})
	}
	switch n := len(out.Issues); {
	case len(all) == 0 && !responded:
		out.Headline = Of("The HTTP API is not enabled")
		out.Detail = Of("To let applications send mail over HTTP, add an api section to the configuration and create a key with “quorumta api key”.")
	case len(all) == 0:
		out.Headline, out.Detail = Of("No application has an API key"), Of("Create a key with “quorumta api key”.")
	case n == 1:
		out.Headline = Of("1 webhook is failing")
	case n > 1:
		out.Headline = Of(n, " webhooks are failing")
	}
	return out
}

// AppOf builds an application's page, with its webhooks, mail counts and suppressions.
func AppOf(c Clock, a *AppInput) App {
	out := App{Headline: Of(Untrusted(a.Name), " receives delivery events by webhook"), Others: a.Suppressed - len(a.Suppressions)}
	if len(a.Webhooks) == 0 {
		out.Headline, out.Detail = Of(Untrusted(a.Name), " has no webhook"), Of("The application can poll the API for delivery events instead.")
	}
	for i := range a.Webhooks {
		w := &a.Webhooks[i]
		row := WebhookRow{Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), Response: lastResponse(w), State: State("OK/delivered")}
		switch {
		case w.At == nil:
			row.State, row.At = State("No events yet/next"), "–"
		case webhookFailing(w):
			row.State = State("Failing/failed")
			out.Headline = Of("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing")
			out.Detail = Of(Untrusted(w.Host), ": ", lastResponse(w), ". Events are retried, and none are skipped.")
		}
		if w.At != nil {
			row.At = c.At(w.At.Time)
		}
		out.Webhooks = append(out.Webhooks, row)
	}
	sent, failed := a.mailCounts()
	out.Facts = []Fact{{"Sent in the last 24 hours", sent}, {"Failed", failed}, {"API keys", Of(a.Keys)}}
	out.Actions = []Button{{Name: "View messages", To: SearchURL("app:" + a.Name)}, {Name: "View failed messages", To: SearchURL("app:" + a.Name + " is:failed")}, {Name: "Charts", To: ChartsURL("app", a.Name, "day")}}
	for i := range a.Suppressions {
		x := &a.Suppressions[i]
		row := SuppressionRow{Plain: x.Address, Address: Of(NameLink(SearchURL("app:"+a.Name+" "+x.Address), x.Address)), Since: c.At(x.Since.Time), Until: "–"}
		if x.Reason != "" {
			row.Reason = Of(Quoted(x.Reason))
		}
		if x.Until != nil {
			row.Until = c.At(x.Until.Time)
		}
		out.Suppressions = append(out.Suppressions, row)
	}
	return out
}

// mailCounts returns the numbers of sent and failed messages of the last day, prefixed with "more than" if the
// search was incomplete.
func (a *AppInput) mailCounts() (sent, failed Line) {
	if a.Mail == nil {
		return Of("…"), Of("…")
	}
	failedCount := 0
	for i := range a.Mail.Messages {
		switch a.Mail.Messages[i].State {
		case "failed", "expired", "bounced":
			failedCount++
		}
	}
	query, more := "app:"+a.Name+" since:1d", ""
	if a.Mail.Cursor != "" || len(a.Mail.Missing) > 0 {
		more = "more than "
	}
	sent, failed = Of(TextLink(SearchURL(query), more+Count(uint64(len(a.Mail.Messages))))), Of(more, "0")
	if failedCount > 0 {
		failed = Of(TextLink(SearchURL(query+" is:failed"), more+Count(uint64(failedCount))))
	}
	return sent, failed
}

// webhookStatus summarizes an application's webhooks, naming the first that is failing.
func (a *AppInput) webhookStatus() Line {
	if len(a.Webhooks) == 0 {
		return Of("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; webhookFailing(w) {
			return Of(Untrusted(w.Name), ": ", lastResponse(w))
		}
	}
	return Of(Plural(uint64(len(a.Webhooks)), "webhook, OK", "webhooks, OK"))
}

// webhookFailing reports whether the latest delivery to a webhook failed.
func webhookFailing(w *api.ApplicationWebhook) bool { return w.At != nil && !w.Accepted }

// lastResponse returns a webhook's latest response, or the error that occurred instead.
func lastResponse(w *api.ApplicationWebhook) Line {
	if _, detail, found := strings.Cut(w.LastResponse, ": "); found && !code.MatchString(w.LastResponse) { // no HTTP status
		return Of(replyText("", detail))
	}
	if w.LastResponse == "" {
		return nil
	}
	return Of(Quoted(w.LastResponse))
}
