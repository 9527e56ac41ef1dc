package api

import (
	"errors"
)

// ImpactRequest requests a brief impact preview of a configuration on the latest mail.
type ImpactRequest struct {
	Text string `json:"text"`
	// TimeLimitMS limits the replay, which then reports on the mail that it has covered.
	TimeLimitMS int64 `json:"milliseconds"`
}

// ImpactResponse is the response to an ImpactRequest.
type ImpactResponse struct {
	// Impact is nil if the settings are unchanged.
	Impact *Impact `json:"impact,omitempty"`
	// Version is the number of the last confirmed configuration, or 0 if the cluster has none to roll back to.
	Version uint64 `json:"version,omitempty"`
}

// Impact summarizes what a change would have done to the latest mail.
type Impact struct {
	// Messages counts the replayed messages. Changed and Unknown count decisions, as in Preview.
	Messages int `json:"messages"`
	Changed  int `json:"changed"`
	Unknown  int `json:"unknown"`
	// Complete means that there was mail to replay, and that nothing is unknown or was left out.
	Complete bool `json:"complete"`
	// Harmful means that mail that was deliverable would be discarded, refused, sent to other recipients or sent with
	// weaker TLS.
	Harmful bool `json:"harmful"`
	// Losses describes the effects with LosesMail, for which a change needs consent.
	Losses []string `json:"losses,omitempty"`
	// RejectedApplications is as in Preview.
	RejectedApplications []string `json:"rejected_applications,omitempty"`
	// Unfinished means that the preview has run out of time, or could not read the history.
	Unfinished bool `json:"unfinished,omitempty"`
	// Unevaluated is as in Preview.
	Unevaluated []string `json:"unevaluated,omitempty"`
	// Lines is the summary as text, with the worst effects first.
	Lines []string `json:"lines"`
	// Undo is the shell command that undoes a harmful change, once it has been applied.
	Undo string `json:"undo,omitempty"`
}

// Severity ranks the effects of a change. The zero value is the least severe.
type Severity int

// The severities, in ascending order.
const (
	SeverityMinor Severity = iota
	SeveritySender
	SeverityRoute
	SeverityAccepted
	SeverityHeld
	SeverityDeferred
	SeverityWeakerTLS
	SeverityRedirected
	SeverityRejected
	SeverityDiscarded
)

// Harmful reports whether deliverable mail would miss a recipient, reach another one or be exposed.
func (s Severity) Harmful() bool { return s >= SeverityDeferred }

// ErrImpactTimeout means that no mail could be replayed within the time limit. It also matches a failure to read the history.
var ErrImpactTimeout = errors.New("the preview ran out of time")
