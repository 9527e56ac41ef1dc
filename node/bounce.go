package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/cluster"
	"quorumta/delivery"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
)

// callBounce is the RPC that makes a shard's leader bounce a message.
const callBounce rpc.Method[bounceRequest, bounceResponse] = "delivery.bounce"

const (
	// bounceLeaderWait is how long a bounce waits for an active leader, like the other queue commands.
	bounceLeaderWait = 5 * time.Second
	// bounceLeaderPoll is the interval between its attempts.
	bounceLeaderPoll = 50 * time.Millisecond
)

// bounceRequest and bounceResponse are the messages of callBounce. Refused is the reason for a refusal, and
// NotFound means that the message is not queued.
type (
	bounceRequest struct {
		ID     mail.MessageID `json:"ID"`
		By     string         `json:"By"`
		Reason string         `json:"Why"`
		// Recipients restricts the bounce.
		Recipients []uint32 `json:"recipients,omitempty"`
		// AcceptsNotLeader is always set, because release 28b0bacb reports NotLeader only then.
		AcceptsNotLeader bool `json:"AcceptsNotLeader"`
	}
	bounceResponse struct {
		Refused  string `json:"Refused"`
		NotFound bool   `json:"NotFound"`
		// NotLeader means that the node is not the active leader, and has changed nothing.
		NotLeader bool `json:"NotLeader"`
	}
)

// bouncer returns messages to their senders, on whichever node leads their shard.
type bouncer struct {
	cluster  *cluster.Node
	delivery *delivery.Deliverer
}

// newBouncer returns a bouncer, and registers the RPC that lets any node serve the command.
func newBouncer(c *cluster.Node, d *delivery.Deliverer) *bouncer {
	n := &bouncer{cluster: c, delivery: d}
	callBounce.Handle(n.cluster, func(ctx context.Context, b bounceRequest) (bounceResponse, error) {
		err := n.delivery.Bounce(ctx, b.ID, b.Recipients, b.By, b.Reason)
		switch {
		case errors.Is(err, delivery.ErrNotLeader):
			return bounceResponse{NotLeader: true}, nil
		case errors.Is(err, leader.ErrNotFound):
			return bounceResponse{NotFound: true}, nil
		case errors.Is(err, queue.ErrRefused):
			return bounceResponse{Refused: err.Error()}, nil
		}
		return bounceResponse{}, err
	})
	return n
}

// bounce returns a message, or only some of its recipients, to its sender. It waits for an election or a leadership transfer to finish.
func (n *bouncer) bounce(ctx context.Context, id mail.MessageID, recipients []uint32, actor, reason string) error {
	deadline := time.Now().Add(bounceLeaderWait)
	for {
		err := n.bounceOnLeader(ctx, id, recipients, actor, reason)
		if !errors.Is(err, delivery.ErrNotLeader) {
			return err
		}
		if time.Now().After(deadline) || !timeutil.Sleep(ctx, bounceLeaderPoll) {
			return fmt.Errorf("%w: shard %d currently has no leader that can deliver", intake.ErrUnavailable, id.Shard())
		}
	}
}

// bounceOnLeader bounces a message here or on the shard's leader. It returns delivery.ErrNotLeader if neither is the
// active leader.
func (n *bouncer) bounceOnLeader(ctx context.Context, id mail.MessageID, recipients []uint32, actor, reason string) error {
	err := n.delivery.Bounce(ctx, id, recipients, actor, reason)
	if !errors.Is(err, delivery.ErrNotLeader) {
		return err
	}
	leaderName := n.cluster.Leader(id.Shard())
	if leaderName == "" || leaderName == n.cluster.Name() {
		return err
	}
	a, err := callBounce.Call(ctx, n.cluster.Call, leaderName, bounceRequest{ID: id, By: actor, Reason: reason, Recipients: recipients, AcceptsNotLeader: true})
	switch {
	case err != nil:
		return fmt.Errorf("%w: cannot forward the request to %s: %w", intake.ErrUnavailable, leaderName, err)
	case a.NotLeader:
		return delivery.ErrNotLeader
	case a.NotFound:
		return fmt.Errorf("%w in the queue: %s", leader.ErrNotFound, id)
	case a.Refused != "":
		return &remoteRejection{a.Refused}
	}
	return nil
}

// remoteRejection is a queue.ErrRefused with the text from another node.
type remoteRejection struct{ text string }

// Error implements error.
func (e *remoteRejection) Error() string { return e.text }

// Is reports whether target is queue.ErrRefused.
func (e *remoteRejection) Is(target error) bool { return target == queue.ErrRefused }
