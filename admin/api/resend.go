package api

import (
	"context"

	"quorumta/mail"
)

// ResendRequest resends a completed message whose content has been retained.
type ResendRequest struct {
	ID mail.MessageID `json:"id"`
	// To lists the recipients. It defaults to the original ones.
	To     []string `json:"to,omitempty"`
	DryRun bool     `json:"dry_run,omitempty"`
	By     string   `json:"by"`
	Reason string   `json:"why,omitempty"`
}

// ResendResponse names the new message.
type ResendResponse struct {
	Result
	ID mail.MessageID `json:"id"`
	// To replaces ID after a dry run, and lists the recipients that the copy would have.
	To []string `json:"to,omitempty"`
	// Earlier lists the previous resends of the same message.
	Earlier []Resend `json:"earlier,omitempty"`
}

// Resend queues a completed message again as a new message.
func (c *Client) Resend(ctx context.Context, q ResendRequest) (*ResendResponse, error) {
	return call(ctx, c, ProcQueueResend, &q)
}
