package event

import "quorumta/mail"

// BounceReceived says that a host took the message for a recipient, and that a bounce came
// later. It changes nothing but the history, which may be that of a message that has ended.
// (Level 8.)
type BounceReceived struct {
	Recipient uint32
	// Reply is the reason that the bounce gives. Its Code is 0 where it quotes no server.
	Reply mail.Reply
	// Final is the address that failed, where the recipient's mail was forwarded to another
	// one; else "".
	Final  string
	Source FeedbackSource
}

// ComplaintReceived says that a provider has reported the message as unwanted (RFC 5965). Like
// BounceReceived it changes nothing but the history. (Level 8.)
type ComplaintReceived struct {
	// Recipients have complained; none where the report does not say who.
	Recipients []uint32
	// Type is the report's Feedback-Type, as "abuse".
	Type   string
	Source FeedbackSource
}

// FeedbackSource is where a bounce or a complaint came from.
type FeedbackSource struct {
	// Reporter is what its author calls itself, IP the client that brought it.
	Reporter, IP string
}

// MaxFeedbackText is how many bytes the texts of one bounce or complaint may have together.
const MaxFeedbackText = 1024
