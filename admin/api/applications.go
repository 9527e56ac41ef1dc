package api

// Application is a program that sends mail over HTTP, with its settings.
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

// Suppression is a recipient to which an application's mail is not sent.
type Suppression struct {
	Address string `json:"address"`
	Reason  string `json:"why,omitempty"`
	Since   Time   `json:"since"`
	// Until is when the suppression expires, if ever.
	Until *Time `json:"until,omitempty"`
}
