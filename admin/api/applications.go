package api

import (
	"context"
	"strconv"
	"time"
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
}

// ApplicationStatus is the state of an application in the whole cluster. A figure or list that could not be read
// is null.
type ApplicationStatus struct {
	Name string `json:"name"`
	// Declared is set if the configuration has an entry for it in "applications".
	Declared bool `json:"declared"`
	// Suspensions holds an administrator's suspension and the team's pause, if they exist. Either stops delivery.
	Suspensions []SiteSuspension `json:"suspensions"`
	// Volume counts the mail of the last 24 hours. Partial means that the counts may be too low.
	Volume  *Counts `json:"volume"`
	Partial bool    `json:"partial,omitempty"`
	// Keys is the number of its API keys, and Suppressed that of its suppressed recipients.
	Keys       *int                 `json:"keys"`
	Suppressed *int                 `json:"suppressed"`
	Webhooks   []ApplicationWebhook `json:"webhooks"`
	// ApplicationDetails is nil unless the request has named the application.
	*ApplicationDetails
}

// ApplicationDetails is the part of an ApplicationStatus that is too costly for a list.
type ApplicationDetails struct {
	Queue  *QueueTotals `json:"queue"`
	Quotas []Quota      `json:"quotas"`
	// Failures lists the newest failed messages of the last 24 hours, and SuppressedRecipients the newest suppressions.
	Failures             []Found       `json:"failures"`
	SuppressedRecipients []Suppression `json:"suppressions"`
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
func (q *Quota) IsExhausted() bool { return q.Used != nil && *q.Used >= q.Limit }

// Period returns the period as the configuration writes it, such as "1h".
func (q *Quota) Period() string {
	for _, unit := range []struct {
		seconds int64
		suffix  string
	}{{24 * 60 * 60, "d"}, {60 * 60, "h"}, {60, "m"}} {
		if q.PerSeconds%unit.seconds == 0 {
			return strconv.FormatInt(q.PerSeconds/unit.seconds, 10) + unit.suffix
		}
	}
	return (time.Duration(q.PerSeconds) * time.Second).String()
}

// Applications returns the named application with its details, or all applications if name is "".
func (c *Client) Applications(ctx context.Context, name string) (*ApplicationList, error) {
	return call(ctx, c, ProcApplicationList, &ApplicationsRequest{Name: name})
}

// Application holds what the HTTP API stores for an application.
type Application struct {
	Name string `json:"name"`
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
}

// IsFailing reports whether events await a retry, or the latest request has failed.
func (w *ApplicationWebhook) IsFailing() bool { return w.Waiting > 0 || (w.At != nil && !w.Accepted) }

// Suppression is a recipient to which an application's mail is not sent.
type Suppression struct {
	Address string `json:"address"`
	Reason  string `json:"why,omitempty"`
	Since   Time   `json:"since"`
	// Until is when the suppression expires, if ever.
	Until *Time `json:"until,omitempty"`
}
