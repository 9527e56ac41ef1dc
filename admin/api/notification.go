package api

import "quorumta/mail"

// Notification says whether the sender of a message has been told about its failed recipients.
type Notification struct {
	// Bounces is empty if none was sent, unless Incomplete is set: then there may be more.
	Bounces    []Bounce `json:"bounces"`
	Incomplete bool     `json:"incomplete,omitempty"`
	// Retained is set while the content is retained because the sender has not been told, and DeadLetter if a
	// bounce has failed.
	Retained   bool `json:"retained,omitempty"`
	DeadLetter bool `json:"dead_letter,omitempty"`
}

// Bounce is a DSN that reports failed recipients.
type Bounce struct {
	ID    mail.MessageID `json:"id"`
	To    string         `json:"to,omitempty"`
	State BounceState    `json:"state"`
	// Reply is the last reply to an attempt to deliver it.
	Reply string `json:"reply,omitempty"`
}

// BounceState says whether a bounce has reached its addressee.
type BounceState string

// The states of a bounce. It is "unknown" if its history has expired or cannot be read.
const (
	BounceQueued    BounceState = "queued"
	BounceDelivered BounceState = "delivered"
	BounceDropped   BounceState = "dropped"
	BounceFailed    BounceState = "failed"
	BounceRemoved   BounceState = "removed"
)

// CanResend reports whether the message has completed and its content is retained.
func (s *ShowResponse) CanResend() bool {
	return s.RetainedUntil != nil || (s.Message == nil && s.Notification != nil && s.Notification.Retained)
}
