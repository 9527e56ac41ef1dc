package node

import (
	"context"
	"errors"
	"fmt"

	"quorumta/delivery"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/call"
)

// callBounce has the leader of a message's shard return it to its sender.
const callBounce = "delivery.bounce"

// bouncing is what is asked for, and bounced the answer: Refused is why it is not
// done, "" where it is; NotFound: the message is not open.
type (
	bouncing struct {
		ID  mail.MessageID
		By  string
		Why string
	}
	bounced struct {
		Refused  string
		NotFound bool
	}
)

// wireBounce has messages returned, whichever node a command asks.
func (n *node) wireBounce() {
	n.cluster.Handle(callBounce, call.HandlerOf(func(ctx context.Context, b bouncing) (bounced, error) {
		err := n.delivery.Bounce(ctx, b.ID, b.By, b.Why)
		switch {
		case errors.Is(err, queue.ErrNotFound):
			return bounced{NotFound: true}, nil
		case errors.Is(err, queue.ErrRefused):
			return bounced{Refused: err.Error()}, nil
		}
		return bounced{}, err
	}))
	n.admin.Bounce(n.bounce)
}

// bounce returns a message here, or at the node that leads its shard.
func (n *node) bounce(ctx context.Context, id mail.MessageID, by, why string) error {
	err := n.delivery.Bounce(ctx, id, by, why)
	if !errors.Is(err, delivery.ErrElsewhere) {
		return err
	}
	leader := n.cluster.Leader(id.Shard())
	if leader == "" || leader == n.file.Node {
		return fmt.Errorf("%w: shard %d currently has no leader that can deliver", queue.ErrUnavailable, id.Shard())
	}
	a, err := call.Do[bouncing, bounced](ctx, n.cluster.Call, leader, callBounce, bouncing{id, by, why})
	switch {
	case err != nil:
		return fmt.Errorf("%w: forward request to %s: %w", queue.ErrUnavailable, leader, err)
	case a.NotFound:
		return fmt.Errorf("%w in the queue: %s", queue.ErrNotFound, id)
	case a.Refused != "":
		return &refusedThere{a.Refused}
	}
	return nil
}

// refusedThere is a queue.ErrRefused in the words of another node.
type refusedThere struct{ text string }

// Error implements error.
func (e *refusedThere) Error() string { return e.text }

// Is reports whether the error is that of a refusal.
func (e *refusedThere) Is(target error) bool { return target == queue.ErrRefused }
