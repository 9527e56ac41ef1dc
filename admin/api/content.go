package api

import "quorumta/mail"

// ContentRequest requests the content of a queued message. It requires the admin role and is audited.
type ContentRequest struct {
	ID mail.MessageID `json:"id"`
	// MaxBytes limits the returned content. 0 means the maximum, 1 MiB.
	MaxBytes int    `json:"max_bytes,omitempty"`
	By       string `json:"by,omitempty"`
}

// Content is the beginning of a message: header, empty line, body.
type Content struct {
	Text []byte `json:"text"`
	// Complete means that Text is the complete message.
	Complete bool `json:"whole"`
}
