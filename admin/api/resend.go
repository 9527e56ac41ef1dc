package api

import "quorumta/mail"

// MaxResendRecipients limits ResendRequest.To.
const MaxResendRecipients = 1000

// ResendRequest resends a completed message whose content has been retained.
type ResendRequest struct {
	ID mail.MessageID `json:"id"`
	// To lists the recipients. It defaults to the message's own, without those that were removed, replaced or dropped.
	To []string `json:"to,omitempty"`
	Operation
}

// ResendResponse names the new message. If a large list needs several, Result.IDs lists them all.
type ResendResponse struct {
	Result
	ID mail.MessageID `json:"id"`
	// To replaces ID after a dry run, and lists the recipients that the copy would have.
	To []string `json:"to,omitempty"`
	// Earlier lists the other resends of the same message, of its original and of their copies.
	Earlier []Resend `json:"earlier,omitempty"`
}
