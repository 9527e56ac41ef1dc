package event

import "quorumta/mail"

// BounceReceived records a bounce that arrived after a host had accepted the message for a recipient. It only
// adds to the history, even that of a completed message. (Level 8.)
type BounceReceived struct {
	Recipient uint32
	// Reply is the reason in the bounce. Its Code is 0 if the bounce quotes no SMTP reply.
	Reply mail.Reply
	// FinalAddress is the address that failed if the mail was forwarded, and otherwise "".
	FinalAddress string
	Source       FeedbackSource
}

// ComplaintReceived records that a provider reported the message as unwanted (RFC 5965). Like BounceReceived,
// it only adds to the history. (Level 8.)
type ComplaintReceived struct {
	// Recipients are the complainants; empty if the report does not identify them.
	Recipients []uint32
	// Type is the report's Feedback-Type, such as "abuse".
	Type   string
	Source FeedbackSource
}

// FeedbackSource is where a bounce or a complaint came from.
type FeedbackSource struct {
	// Reporter is the name that the report's author gives, and IP is the client that submitted it.
	Reporter, IP string
}

// MaxFeedbackText is the maximum total size of the strings in one bounce or complaint, in bytes.
const MaxFeedbackText = 1024
