package presenter

import (
	"strings"

	"quorumta/admin/api"
)

// Webhooks is the section about webhooks on an application's page.
type Webhooks struct {
	Rows []WebhookRow
	// None replaces an empty list, and Note says which attempts are listed.
	None, Note string
}

// WebhookRow is one webhook of an application.
type WebhookRow struct {
	Name, Host, Events string
	State              State
	// Status explains the state, or gives the latest response.
	Status   Line
	Attempts []AttemptRow
	// NoAttempts replaces an empty list.
	NoAttempts string
}

// AttemptRow is one request to a webhook.
type AttemptRow struct {
	At, Duration    string
	State           State
	Event, Response Line
}

// webhookStates holds the display of each state of a webhook.
var webhookStates = map[api.WebhookState]State{
	api.WebhookOK:      "OK/delivered/The webhook has accepted the latest events.",
	api.WebhookFailing: "Failing/failed/The webhook does not accept some events, which are retried.",
	api.WebhookStopped: "Stopped/held/No events are posted, because the application has no API key or credential.",
	api.WebhookUntried: "No events yet/next/Nothing has been posted to the webhook’s current URL.",
	api.WebhookUnknown: stateAppUnknown,
}

// The results of a request to a webhook.
const (
	stateAttemptAccepted State = "Posted/delivered/The webhook has accepted this event."
	stateAttemptFailed   State = "Not posted/failed/The webhook has answered this attempt with an error, or not at all."
)

// newWebhooks builds the section for an application, which must have its details.
func newWebhooks(c Clock, a *api.ApplicationStatus) Webhooks {
	out := Webhooks{
		None: emptyOrUnknown(a.Webhooks != nil, "The application has no webhook. It can add one through the HTTP API to follow its mail."),
	}
	limit := FormatCount(api.MaxWebhookAttempts)
	out.Note = "The latest " + limit + " successful and " + limit + " failed attempts are listed. A node forgets its attempts when it restarts."
	noAttempts := "No attempt has been made since the nodes started."
	if n := a.Attempts.UnknownNodes; n > 0 {
		out.Note = "The attempts of " + Plural(uint64(n), "node", "nodes") + " are unknown. " + out.Note
		noAttempts = "The nodes that have responded have made no attempt."
	}
	attempts := map[string][]AttemptRow{}
	for _, x := range a.Attempts.Latest {
		attempts[x.Webhook] = append(attempts[x.Webhook], attemptRow(c, x))
	}
	for i := range a.Webhooks {
		w := &a.Webhooks[i]
		out.Rows = append(out.Rows, WebhookRow{
			Name: w.Name, Host: w.Host, Events: strings.Join(w.Events, ", "), State: webhookStates[w.State()], Status: describeWebhook(c, w),
			Attempts: attempts[w.Name], NoAttempts: noAttempts,
		})
	}
	return out
}

// describeWebhook explains the state of a webhook, or returns nil.
func describeWebhook(c Clock, w *api.ApplicationWebhook) Line {
	switch w.State() {
	case api.WebhookStopped:
		return NewLine("No events are posted, because the application has no API key or credential.")
	case api.WebhookFailing:
		return NewLine("Last error: ", webhookFailure(w))
	case api.WebhookOK:
		return NewLine("It last accepted events ", c.In(w.At.Time), ".")
	}
	return nil
}

// attemptRow returns the table row of a request to a webhook.
func attemptRow(c Clock, x api.WebhookAttempt) AttemptRow {
	row := AttemptRow{
		At: c.WithSeconds(x.At.Time), Duration: FormatLatency(uint64(max(x.DurationMS, 1))), State: stateAttemptFailed,
		Event: NewLine(NameLink(MessageURL(string(x.Message)), x.Event)), Response: webhookResponse(x.Response),
	}
	if x.Accepted {
		row.State = stateAttemptAccepted
	}
	return row
}

// webhookStatus summarizes an application's webhooks, naming the first that is failing.
func webhookStatus(a *api.ApplicationStatus) Line {
	switch {
	case a.Webhooks == nil:
		return NewLine(unknownFigure)
	case len(a.Webhooks) == 0:
		return NewLine("none")
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; w.State() == api.WebhookFailing {
			return NewLine(Untrusted(w.Name), ": ", webhookFailureReason(w))
		}
	}
	return NewLine(api.CountWebhookStates(a.Webhooks))
}

// webhookFailure says how a webhook fails, and how much is waiting.
func webhookFailure(w *api.ApplicationWebhook) Line {
	events := "Events"
	if w.Waiting > 0 {
		events = "The events of " + Plural(uint64(w.Waiting), "message", "messages") + " are waiting. They"
	}
	response := webhookFailureReason(w)
	if response == nil {
		response = NewLine("the events cannot be posted")
	}
	return NewLine(response, ". ", events, " are retried until their history expires.")
}

// webhookFailureReason shows why a webhook is failing: the HTTP response or network error of its oldest waiting event or,
// if none waits, of its latest attempt. It returns nil if there is none.
func webhookFailureReason(w *api.ApplicationWebhook) Line {
	if w.Waiting == 0 {
		return webhookResponse(w.LastResponse)
	}
	return webhookResponse(w.Failure)
}

// webhookResponse shows an HTTP status or a network error, or returns nil if response is empty.
func webhookResponse(response string) Line {
	if _, detail, found := strings.Cut(response, ": "); found && !replyCodePattern.MatchString(response) { // no HTTP status
		return NewLine(replyText("", detail))
	}
	if response == "" {
		return nil
	}
	return NewLine(Quoted(response))
}
