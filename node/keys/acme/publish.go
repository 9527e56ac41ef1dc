package acme

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/jsoncall"
)

const (
	// methodChallenge is the RPC that gives a member a challenge to serve.
	methodChallenge = "acme.answer"
	// publishTimeout limits one such RPC.
	publishTimeout = 5 * time.Second
)

// publishChallenges makes all reachable members, including this node, serve the challenges.
func (k *Keeper) publishChallenges(ctx context.Context, challenges []challenge) error {
	return sendChallenges(ctx, k.o.Node.Call, k.o.Node.Nodes(), challenges, k.o.Log)
}

// sendChallenges sends the challenges to all members, even those that are not known to be alive: a node that has
// just started serves its ports before the next poll finds it. An unreachable member is only logged, because the CA
// may never contact it. The result is an error only if ctx ends.
func sendChallenges(ctx context.Context, call jsoncall.Call, members []cluster.NodeStatus, challenges []challenge, log *slog.Logger) error {
	var sending sync.WaitGroup
	for _, x := range members {
		sending.Go(func() {
			for _, c := range challenges {
				bounded, cancel := context.WithTimeout(ctx, publishTimeout)
				err := call.Do(bounded, x.Name, methodChallenge, c, &struct{}{})
				cancel()
				if err != nil {
					log.Warn("failed to send an ACME challenge to a cluster member", "member", x.Name, "error", err)
					return
				}
			}
		})
	}
	sending.Wait()
	return ctx.Err()
}
