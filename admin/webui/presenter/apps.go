package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/api"
)

// AppInput is an application with the last day's ranking of API keys. Mail is nil if that is not available.
type AppInput struct {
	api.Application
	Mail *api.TopResponse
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
					Text: Of(": ", webhookFailure(w)), Link: Of(TextLink(AppURL(a.Name), "View application")),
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
		row := WebhookRow{Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), Response: decisiveResponse(w), State: State("OK/delivered")}
		switch {
		case w.At == nil && w.Waiting == 0:
			row.State, row.At = State("No events yet/next"), "–"
		case webhookFailing(w):
			row.State = State("Failing/failed")
			out.Headline = Of("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing")
			out.Detail = Of(Untrusted(w.Host), ": ", webhookFailure(w))
		}
		if w.At != nil {
			row.At = c.At(w.At.Time)
		}
		out.Webhooks = append(out.Webhooks, row)
	}
	sent, failed := a.mailCounts()
	out.Facts = []Fact{{"Sent in the last 24 hours", Of(sent, " (recipients)")}, {"Failed", failed}, {"API keys", Of(a.Keys)}}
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

// mailCounts returns the numbers of accepted and failed recipients of the last day, prefixed with "at least" if the
// ranking may lack some.
func (a *AppInput) mailCounts() (sent, failed Line) {
	if a.Mail == nil {
		return Of("unknown"), Of("unknown")
	}
	var counts api.Counts
	i := slices.IndexFunc(a.Mail.Rows, func(r api.TopRow) bool { return strings.EqualFold(r.Name, a.Name) })
	if i >= 0 {
		counts = a.Mail.Rows[i].Counts
	}
	link := func(n uint64, query string) Line {
		text := Count(n)
		if a.Mail.Partial || (i < 0 && a.Mail.Names > len(a.Mail.Rows)) {
			text = "at least " + text
		}
		if text == "0" {
			return Of(text)
		}
		return Of(TextLink(SearchURL("app:"+a.Name+query), text))
	}
	return link(counts.Recipients, " since:1d"), link(counts.Failed, " since:1d is:failed")
}

// webhookStatus summarizes an application's webhooks, naming the first that is failing.
func (a *AppInput) webhookStatus() Line {
	if len(a.Webhooks) == 0 {
		return Of("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; webhookFailing(w) {
			return Of(Untrusted(w.Name), ": ", decisiveResponse(w))
		}
	}
	return Of(Plural(uint64(len(a.Webhooks)), "webhook, OK", "webhooks, OK"))
}

// webhookFailing reports whether events await a retry, or the latest delivery to a webhook has failed.
func webhookFailing(w *api.ApplicationWebhook) bool {
	return w.Waiting > 0 || (w.At != nil && !w.Accepted)
}

// webhookFailure says how a webhook fails, and how much is waiting.
func webhookFailure(w *api.ApplicationWebhook) Line {
	events := "Events"
	if w.Waiting > 0 {
		events = "The events of " + Plural(uint64(w.Waiting), "message", "messages") + " are waiting. They"
	}
	response := decisiveResponse(w)
	if response == nil {
		response = Of("the events cannot be posted")
	}
	return Of(response, ". ", events, " are retried until their history expires.")
}

// decisiveResponse returns the response to a webhook's oldest waiting event or, if there is none, its latest. It may be
// an error that occurred instead.
func decisiveResponse(w *api.ApplicationWebhook) Line {
	response := w.Failure
	if w.Waiting == 0 {
		response = w.LastResponse
	}
	if _, detail, found := strings.Cut(response, ": "); found && !code.MatchString(response) { // no HTTP status
		return Of(replyText("", detail))
	}
	if response == "" {
		return nil
	}
	return Of(Quoted(response))
}
