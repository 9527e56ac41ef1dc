package admin

import (
	"cmp"
	"context"

	"quorumta/admin/api"
	"quorumta/mail"
)

// maxContentBytes is the maximum amount of a message's content that is returned.
const maxContentBytes = 1 << 20

// messageContent returns the content of a queued message, truncated to the requested size.
func (s *messageReader) messageContent(ctx context.Context, q *api.ContentRequest) (*api.Content, error) {
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	}
	if q.MaxBytes < 0 || q.MaxBytes > maxContentBytes {
		return nil, invalidArgumentf("max_bytes must be between 1 and %d", maxContentBytes)
	}
	text, whole, err := s.queue.ContentPrefix(ctx, id, cmp.Or(q.MaxBytes, maxContentBytes))
	if err != nil {
		return nil, err
	}
	return &api.Content{Text: text, Complete: whole}, nil
}
