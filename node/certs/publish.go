package certs

import (
	"context"
	"log/slog"
	"time"

	"quorumta/cluster/health"
	"quorumta/internal/rpc"
)

const (
	// methodChallenge is the RPC that gives a member a challenge to serve.
	methodChallenge rpc.Method[challenge, struct{}] = "acme.answer"
	// publishTimeout limits one such RPC.
	publishTimeout = 5 * time.Second
)

// publishChallenges makes all reachable members, including this node, serve the challenges.
func (k *ACMEManager) publishChallenges(ctx context.Context, challenges []challenge) error {
	return sendChallenges(ctx, k.o.Node.Call, k.o.Node.Nodes(), challenges, k.o.Log)
}

// sendChallenges sends the challenges to all members, even those that are not known to be alive: a node that has
// just started serves its ports before the next poll finds it. An unreachable member is only logged, because the CA
// may never contact it. The result is an error only if ctx ends.
func sendChallenges(ctx context.Context, send rpc.Transport, members []health.NodeStatus, challenges []challenge, log *slog.Logger) error {
	var nodes []string
	for _, x := range members {
		nodes = append(nodes, x.Name)
	}
	for _, c := range challenges {
		var responsive []string
		for _, r := range methodChallenge.CallAll(ctx, send, nodes, publishTimeout, c) {
			if r.Err != nil {
				log.Warn("failed to send an ACME challenge to a cluster member", "member", r.Node, "error", r.Err)
				continue
			}
			responsive = append(responsive, r.Node)
		}
		nodes = responsive
	}
	return ctx.Err()
}
