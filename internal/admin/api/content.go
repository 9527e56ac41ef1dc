package api

import (
	"context"

	"quorumta/mail"
)

// ContentRequest asks for what an open message says. It takes the role administer, and is logged.
type ContentRequest struct {
	ID mail.MessageID `json:"id"`
	// MaxBytes is how much of it; 0 means a mebibyte, which is the most that is given.
	MaxBytes int    `json:"max_bytes,omitempty"`
	By       string `json:"by,omitempty"`
}

// Content is the beginning of a message: header, empty line, body.
type Content struct {
	Text []byte `json:"text"`
	// Whole: that is all of it.
	Whole bool `json:"whole"`
}

// Content asks for what an open message says.
func (c *Client) Content(ctx context.Context, q ContentRequest) (*Content, error) {
	return call[Content](ctx, c, "QueueContent", &q)
}
