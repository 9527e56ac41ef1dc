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

// NewAppsPage builds the applications page, with failing webhooks and mail counts. responded is whether any node
// serves the HTTP API.
func NewAppsPage(c Clock, all []AppInput, responded bool) Apps {
	out := Apps{Headline: NewLine("Applications that use the HTTP API")}
	for i := range all {
		a := &all[i]
		for j := range a.Webhooks {
			if w := &a.Webhooks[j]; webhookFailing(w) {
				out.Issues = append(out.Issues, Issue{
					Class: "failed", Title: NewLine("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing"),
					Text: NewLine(": ", webhookFailure(w)), Link: NewLine(TextLink(AppURL(a.Name), "View application")),
				})
			}
		}
		sent, failed := a.mailCounts()
		out.Rows = append(out.Rows, AppRow{
			Name: NewLine(NameLink(AppURL(a.Name), a.Name)), Sent: sent, Failed: failed, Webhooks: a.webhookStatus(),
			Suppressed: FormatCount(uint64(a.Suppressed)), Keys: a.Keys,
		})
	}
	switch n := len(out.Issues); {
	case len(all) == 0 && !responded:
		out.Headline = NewLine("The HTTP API is not enabled")
		out.Detail = NewLine("To let applications send mail over HTTP, add an api section to the configuration and create a key with “quorumta api key”.")
	case len(all) == 0:
		out.Headline = NewLine("No application has an API key")
		out.Detail = NewLine("Create a key with “quorumta api key”.")
	case n == 1:
		out.Headline = NewLine("1 webhook is failing")
	case n > 1:
		out.Headline = NewLine(n, " webhooks are failing")
	}
	return out
}

// NewAppPage builds an application's page, with its webhooks, mail counts and suppressions.
func NewAppPage(c Clock, a *AppInput) App {
	out := App{Headline: NewLine(Untrusted(a.Name), " receives delivery events by webhook"), Others: a.Suppressed - len(a.Suppressions)}
	if len(a.Webhooks) == 0 {
		out.Headline = NewLine(Untrusted(a.Name), " has no webhook")
		out.Detail = NewLine("The application can poll the API for delivery events instead.")
	}
	for i := range a.Webhooks {
		w := &a.Webhooks[i]
		row := WebhookRow{Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), Response: decisiveResponse(w), State: State("OK/delivered")}
		switch {
		case w.At == nil && w.Waiting == 0:
			row.State = State("No events yet/next")
			row.At = "–"
		case webhookFailing(w):
			row.State = State("Failing/failed")
			out.Headline = NewLine("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing")
			out.Detail = NewLine(Untrusted(w.Host), ": ", webhookFailure(w))
		}
		if w.At != nil {
			row.At = c.At(w.At.Time)
		}
		out.Webhooks = append(out.Webhooks, row)
	}
	sent, failed := a.mailCounts()
	out.Facts = []Fact{{"Sent in the last 24 hours", NewLine(sent, " (recipients)")}, {"Failed", failed}, {"API keys", NewLine(a.Keys)}}
	out.Actions = []Button{{Name: "View messages", To: SearchURL("app:" + a.Name)}, {Name: "View failed messages", To: SearchURL("app:" + a.Name + " is:failed")}, {Name: "Charts", To: ChartsURL("app", a.Name, "day")}}
	for i := range a.Suppressions {
		x := &a.Suppressions[i]
		row := SuppressionRow{Plain: x.Address, Address: NewLine(NameLink(SearchURL("app:"+a.Name+" "+x.Address), x.Address)), Since: c.At(x.Since.Time), Until: "–"}
		if x.Reason != "" {
			row.Reason = NewLine(Quoted(x.Reason))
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
		return NewLine("unknown"), NewLine("unknown")
	}
	var counts api.Counts
	i := slices.IndexFunc(a.Mail.Rows, func(r api.TopRow) bool { return strings.EqualFold(r.Name, a.Name) })
	if i >= 0 {
		counts = a.Mail.Rows[i].Counts
	}
	link := func(n uint64, query string) Line {
		text := FormatCount(n)
		if a.Mail.Partial || (i < 0 && a.Mail.NameCount > len(a.Mail.Rows)) {
			text = "at least " + text
		}
		if text == "0" {
			return NewLine(text)
		}
		return NewLine(TextLink(SearchURL("app:"+a.Name+query), text))
	}
	return link(counts.Recipients, " since:1d"), link(counts.Failed, " since:1d is:failed")
}

// webhookStatus summarizes an application's webhooks, naming the first that is failing.
func (a *AppInput) webhookStatus() Line {
	if len(a.Webhooks) == 0 {
		return NewLine("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; webhookFailing(w) {
			return NewLine(Untrusted(w.Name), ": ", decisiveResponse(w))
		}
	}
	return NewLine(Plural(uint64(len(a.Webhooks)), "webhook, OK", "webhooks, OK"))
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
		response = NewLine("the events cannot be posted")
	}
	return NewLine(response, ". ", events, " are retried until their history expires.")
}

// decisiveResponse returns the response to a webhook's oldest waiting event or, if there is none, its latest. It may be
// an error that occurred instead.
func decisiveResponse(w *api.ApplicationWebhook) Line {
	response := w.Failure
	if w.Waiting == 0 {
		response = w.LastResponse
	}
	if _, detail, found := strings.Cut(response, ": "); found && !replyCodePattern.MatchString(response) { // no HTTP status
		return NewLine(replyText("", detail))
	}
	if response == "" {
		return nil
	}
	return NewLine(Quoted(response))
}
