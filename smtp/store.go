package smtp

import (
	"context"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
)

// Store receives accepted messages. A node uses its queue; simulations use another implementation.
type Store interface {
	// AwaitReady waits briefly for the store to be able to accept messages, and fails if it cannot.
	AwaitReady(ctx context.Context) error
	// Begin starts an upload. received builds the message's first header field. The fingerprint identifies a
	// resubmission; nil disables deduplication. The upload outlasts an outage for as long as w waits.
	Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error)
}

// queueStore adapts the replicated queue to Store.
type queueStore struct{ *queue.Queue }

// Begin implements Store.
func (s queueStore) Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (Upload, error) {
	u, err := s.Queue.Begin(ctx, f, w, received)
	if err != nil {
		return nil, err
	}
	return u, nil
}
