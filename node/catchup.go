package node

import (
	"context"
	"time"
)

// catchUpTimeout is how long a starting node with a quorum waits for the configuration that it has missed before it
// handles mail. The limit keeps mail flowing if only the control group is unavailable.
const catchUpTimeout = 3 * time.Second

// watchCatchUp closes n.configured once the node has caught up with the cluster's configuration, or has had a quorum
// for catchUpTimeout, or is stopping.
func (n *node) watchCatchUp(ctx context.Context) error {
	defer close(n.configured)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(catchUpTimeout)
	for !n.pushes.CaughtUp() && time.Now().Before(deadline) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		hasQuorum := n.queue.Ready() == nil || n.leadsAnyShard()
		// The timeout runs only while the node has a quorum and its configuration is confirmed.
		if !hasQuorum || n.pushes.RunsUnconfirmed() {
			deadline = time.Now().Add(catchUpTimeout)
		}
	}
	return nil
}

// isConfigured reports whether n.configured is closed.
func (n *node) isConfigured() bool {
	select {
	case <-n.configured:
		return true
	default:
		return false
	}
}

// awaitConfiguration delays a server until n.configured is closed or the node is stopping. It gives up at the deadline,
// so that clients learn that there is no quorum, unless the node runs an unconfirmed configuration.
func (n *node) awaitConfiguration(ctx context.Context, deadline time.Time) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !n.draining.Load() && (time.Now().Before(deadline) || n.pushes.RunsUnconfirmed()) {
		select {
		case <-tick.C:
		case <-n.configured:
			return
		case <-ctx.Done():
			return
		}
	}
}

// runSendAPI runs the HTTP API until ctx ends.
func (n *node) runSendAPI(ctx context.Context) error {
	n.awaitConfiguration(ctx, time.Now().Add(catchUpTimeout))
	return n.apiListener.Run(ctx)
}

// rejectsConnections reports whether an SMTP client gets 421. A client that arrives between the quorum and the
// cluster's configuration waits for the latter.
func (n *node) rejectsConnections() bool {
	return n.readiness.RejectsConnections() || !n.awaitPolicy()
}

// awaitPolicy waits up to catchUpTimeout for n.configured, and reports whether it is closed.
func (n *node) awaitPolicy() bool {
	select {
	case <-n.configured: // the usual case needs no timer
		return true
	default:
	}
	select {
	case <-n.configured:
		return true
	case <-time.After(catchUpTimeout):
		return false
	}
}
