package smtp

import (
	"context"

	"quorumta/mail"
	"quorumta/queue"
)

// Store takes the messages. That of a node is its queue; another one is for trying out what
// sessions do.
type Store interface {
	// Await fails where messages cannot be taken now, nor in a moment.
	Await(ctx context.Context) error
	// Begin takes a message in; received makes the first field of its header. By the
	// fingerprint it is known when its client submits it again; nil: it is always new.
	Begin(ctx context.Context, f *queue.Fingerprint, received func(mail.MessageID) []byte) (Upload, error)
	// MayWish and MayEditHeader say whether all members know what clients may ask for, and
	// changes of headers.
	MayWish() bool
	MayEditHeader() error
}

// replicated is the queue as a Store.
type replicated struct{ *queue.Queue }

// Begin implements Store.
func (r replicated) Begin(ctx context.Context, f *queue.Fingerprint, received func(mail.MessageID) []byte) (Upload, error) {
	u, err := r.BeginOnce(ctx, f, received)
	if err != nil {
		return nil, err
	}
	return u, nil
}
