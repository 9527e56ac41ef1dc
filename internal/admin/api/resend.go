package api

import (
	"context"

	"quorumta/mail"
)

// ResendRequest has a message sent again that has ended, and whose content is kept.
type ResendRequest struct {
	ID mail.MessageID `json:"id"`
	// To are who gets it; none: the recipients that it came with.
	To  []string `json:"to,omitempty"`
	By  string   `json:"by"`
	Why string   `json:"why,omitempty"`
}

// Resent names the new message.
type Resent struct {
	ID mail.MessageID `json:"id"`
}

// Resend has a message sent again, as a new one.
func (c *Client) Resend(ctx context.Context, q ResendRequest) (*Resent, error) {
	return call[Resent](ctx, c, "QueueResend", &q)
}
