package api

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/textutil"
	"quorumta/mail"
)

// ProcApplicationList is the procedure that reports on applications.
const ProcApplicationList Procedure[ApplicationsRequest, ApplicationList] = "ApplicationList"

// ApplicationsRequest requests one application with its details or, without Name, all that the caller may see.
type ApplicationsRequest struct {
	Name string `json:"name,omitempty"`
}

// ApplicationList holds applications, sorted by name.
type ApplicationList struct {
	Applications []ApplicationStatus `json:"applications"`
	// Unknown says which figures could not be read or may be too low, and why.
	Unknown []string `json:"unknown,omitempty"`
	// Stale lists the shards whose suspensions, suppressions and webhooks may be missing or out of date.
	Stale []uint16 `json:"stale,omitempty"`
}

// ApplicationStatus is the state of an application in the whole cluster. A figure or list that could not be read
// is null.
type ApplicationStatus struct {
	Name string `json:"name"`
	// Declared is set if the configuration has an entry for it in "applications".
	Declared bool `json:"declared"`
	// Suspensions holds each person's suspension or pause, the suspensions first. Any of them stops delivery.
	Suspensions []SiteSuspension `json:"suspensions"`
	// Volume counts the mail of the last 24 hours. Partial means that the counts may be too low.
	Volume  *Counts `json:"volume"`
	Partial bool    `json:"partial,omitempty"`
	// Since is the start of that period.
	Since *Time `json:"volume_since,omitempty"`
	// Keys is the number of its API keys, and Suppressed that of its suppressed recipients.
	Keys       *int                 `json:"keys"`
	Suppressed *int                 `json:"suppressed"`
	Webhooks   []ApplicationWebhook `json:"webhooks"`
	// Quotas holds the limits of its entry. Exceeded is set while one of them, or one of "rates", stops some of its mail.
	Quotas   []Quota        `json:"quotas"`
	Exceeded *ExceededLimit `json:"exceeded,omitempty"`
	// Alerts holds the problems that concern only this application.
	Alerts []Alert `json:"alerts,omitempty"`
	// ApplicationDetails is nil unless the request has named the application.
	*ApplicationDetails
}

// ResumeCommandPrefix starts the last clause of a warning that another person's pause remains. The web UI omits that
// clause, because it has a button instead.
const ResumeCommandPrefix = "; to end that, run quorumta app resume "

// ApplicationState says whether an application's mail is accepted and delivered.
type ApplicationState string

// The states of an application.
const (
	ApplicationActive    ApplicationState = "active"
	ApplicationOverQuota ApplicationState = "over-quota"
	ApplicationPaused    ApplicationState = "paused"
	ApplicationSuspended ApplicationState = "suspended"
	ApplicationUnknown   ApplicationState = "unknown"
)

// States returns every state that applies, and at least one. An application can be both stopped and over its quota.
func (a *ApplicationStatus) States() (all []ApplicationState) {
	if len(a.Suspensions) > 0 {
		all = append(all, ApplicationState(a.Suspensions[0].State()))
	}
	if a.IsOverQuota() {
		all = append(all, ApplicationOverQuota)
	}
	switch {
	case len(all) > 0:
		return all
	case a.Suspensions == nil, a.HasUnknownQuota():
		return []ApplicationState{ApplicationUnknown}
	}
	return []ApplicationState{ApplicationActive}
}

// IsOverQuota reports whether a quota or another rate limit is known to stop the application's mail.
func (a *ApplicationStatus) IsOverQuota() bool {
	return a.Exceeded != nil || slices.ContainsFunc(a.Quotas, Quota.IsExhausted)
}

// HasUnknownQuota reports whether the use of a quota could not be read.
func (a *ApplicationStatus) HasUnknownQuota() bool {
	return slices.ContainsFunc(a.Quotas, func(q Quota) bool { return q.Used == nil })
}

// DescribeQuotaEffect returns a clause that says what happens to the mail of an application that is over its quota.
func (a *ApplicationStatus) DescribeQuotaEffect() string {
	switch {
	case a.Exceeded == nil, slices.ContainsFunc(a.Quotas, Quota.IsExhausted):
		return "new mail is rejected for now and not queued, so the application must send it again later"
	case a.Exceeded.Reply == "":
		return "mail above the limit is accepted, and then held or discarded"
	case strings.HasPrefix(a.Exceeded.Reply, "5"):
		return "mail above the limit is rejected and not queued"
	}
	return "mail above the limit is rejected for now and not queued, so the application must send it again later"
}

// ExceededLimit is a rate limit that an application's mail has exceeded.
type ExceededLimit struct {
	Name string `json:"name"`
	// At is when it last did, and Reply what the client was told. Reply is empty if the limit holds or discards mail.
	At    Time   `json:"at"`
	Reply string `json:"reply,omitempty"`
	// Until is when that mail will fit, if that is known.
	Until *Time `json:"until,omitempty"`
}

// ApplicationDetails is the part of an ApplicationStatus that is too costly for a list.
type ApplicationDetails struct {
	Queue *QueueTotals `json:"queue"`
	// Failures lists the newest failed messages of the last 24 hours, and SuppressedRecipients the newest suppressions.
	Failures             []Found         `json:"failures"`
	SuppressedRecipients []Suppression   `json:"suppressions"`
	Credentials          *CredentialList `json:"credentials"`
	// Sandbox is absent unless its entry has one.
	Sandbox *ApplicationSandbox `json:"sandbox,omitempty"`
	// Settings is absent unless it has an entry.
	Settings *ApplicationSettings `json:"settings,omitempty"`
	Attempts WebhookAttempts      `json:"webhook_attempts"`
	// SinglePause is set while the cluster's format version allows only one pause and one suspension for each application.
	SinglePause bool `json:"single_pause,omitempty"`
}

// ApplicationSettings holds the keys of an application's entry, except for its quotas and its sandbox. None is a secret.
type ApplicationSettings struct {
	Clients          []string `json:"clients,omitempty"`
	Users            []string `json:"users,omitempty"`
	OnlyFrom         []string `json:"only_from,omitempty"`
	Senders          []string `json:"senders,omitempty"`
	RecipientDomains []string `json:"recipient_domains,omitempty"`
	MaxBytes         int64    `json:"max_size,omitempty"`
	Router           string   `json:"router,omitempty"`
	Viewers          []string `json:"viewer,omitempty"`
	Operators        []string `json:"operator,omitempty"`
	Contacts         []string `json:"contact,omitempty"`
}

// Quota is a rate limit of an application.
type Quota struct {
	// Unit is messages or recipients. Limit applies per PerSeconds.
	Unit       string `json:"unit"`
	Limit      int64  `json:"limit"`
	PerSeconds int64  `json:"per_seconds"`
	// Used is nil if the counter could not be read.
	Used *int64 `json:"used"`
}

// IsExhausted reports whether the quota is known to be used up.
func (q Quota) IsExhausted() bool { return q.Used != nil && *q.Used >= q.Limit }

// Period returns the period as the configuration writes it, such as "1h".
func (q Quota) Period() string {
	return textutil.FormatPeriod(time.Duration(q.PerSeconds) * time.Second)
}

// Application holds what the HTTP API stores for an application.
type Application struct {
	Name string `json:"name"`
	// Since is the start of that period.
	Since *Time `json:"volume_since,omitempty"`
	// Keys is the number of its API keys.
	Keys     int                  `json:"keys"`
	Webhooks []ApplicationWebhook `json:"webhooks"`
	// Suppressed is the number of suppressed recipients, and Suppressions lists the newest.
	Suppressed   int           `json:"suppressed"`
	Suppressions []Suppression `json:"suppressions"`
}

// ApplicationWebhook is an endpoint to which events are posted. Only the URL's host is included, because the
// rest may contain a secret.
type ApplicationWebhook struct {
	Name   string   `json:"name"`
	Host   string   `json:"host"`
	Events []string `json:"events"`
	// LastResponse is the latest response, At its time, and Accepted whether it accepted the events.
	LastResponse string `json:"answered,omitempty"`
	At           *Time  `json:"at,omitempty"`
	Accepted     bool   `json:"taken,omitempty"`
	// Waiting is the number of messages whose events await a retry, and Failure the response to the oldest.
	Waiting int    `json:"waiting,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Stopped is set if no events are posted, because the application has no API key. Uncertain is set if the node that
	// has answered cannot tell whether that is so, or may lack the latest response.
	Stopped   bool `json:"stopped,omitempty"`
	Uncertain bool `json:"uncertain,omitempty"`
}

// WebhookAttempt is one request to a webhook.
type WebhookAttempt struct {
	Webhook string `json:"webhook"`
	At      Time   `json:"at"`
	// Event is the type of the posted event, and Message the message that it is about.
	Event   string         `json:"event"`
	Message mail.MessageID `json:"id"`
	// Response is the HTTP status or the network error, without any part of the URL's path or query.
	Response   string `json:"response"`
	Accepted   bool   `json:"accepted"`
	DurationMS int64  `json:"duration_ms"`
}

// WebhookAttempts holds the recent requests to an application's webhooks, which the nodes keep until they stop.
type WebhookAttempts struct {
	// Latest is the result of LatestAttempts.
	Latest []WebhookAttempt `json:"latest"`
	// UnknownNodes is the number of nodes that have not reported theirs.
	UnknownNodes int `json:"unknown_nodes,omitempty"`
}

// MaxWebhookAttempts is the number of accepted attempts, and also of failed ones, that are kept for each webhook.
const MaxWebhookAttempts = 10

// LatestAttempts sorts attempts, newest first, and removes those beyond MaxWebhookAttempts. Failures are counted
// separately, so that the successes of a busy webhook do not hide them.
func LatestAttempts(all []WebhookAttempt) []WebhookAttempt {
	type group struct {
		webhook  string
		accepted bool
	}
	counts := map[group]int{}
	slices.SortStableFunc(all, func(a, b WebhookAttempt) int { return b.At.Compare(a.At.Time) })
	latest := []WebhookAttempt{}
	for _, a := range all {
		g := group{a.Webhook, a.Accepted}
		counts[g]++
		if counts[g] <= MaxWebhookAttempts {
			latest = append(latest, a)
		}
	}
	return latest
}

// WebhookState summarizes a webhook.
type WebhookState string

// The states of a webhook.
const (
	WebhookOK      WebhookState = "OK"      // its current URL has accepted the latest events
	WebhookFailing WebhookState = "failing" // events await a retry, or the latest request has failed
	WebhookStopped WebhookState = "stopped"
	WebhookUntried WebhookState = "no events yet"
	WebhookUnknown WebhookState = "unknown"
)

// State returns the state of the webhook.
func (w *ApplicationWebhook) State() WebhookState {
	switch {
	case w.Stopped:
		return WebhookStopped
	case w.Waiting > 0, w.At != nil && !w.Accepted:
		return WebhookFailing
	case w.Uncertain:
		return WebhookUnknown
	case w.At == nil:
		return WebhookUntried
	}
	return WebhookOK
}

// CountWebhookStates returns a text such as "1 failing, 2 OK".
func CountWebhookStates(all []ApplicationWebhook) string {
	counts := map[WebhookState]int{}
	for i := range all {
		counts[all[i].State()]++
	}
	var parts []string
	for _, state := range []WebhookState{WebhookFailing, WebhookStopped, WebhookUnknown, WebhookUntried, WebhookOK} {
		if n := counts[state]; n > 0 && state == WebhookUntried {
			parts = append(parts, strconv.Itoa(n)+" with "+string(state))
		} else if n > 0 {
			parts = append(parts, strconv.Itoa(n)+" "+string(state))
		}
	}
	return strings.Join(parts, ", ")
}

// Suppression is a recipient to which an application's mail is not sent.
type Suppression struct {
	Address string `json:"address"`
	Reason  string `json:"why,omitempty"`
	Since   Time   `json:"since"`
	// Until is when the suppression expires, if ever.
	Until *Time `json:"until,omitempty"`
}
