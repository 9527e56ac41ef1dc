package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/internal/timeutil"
	"quorumta/node/readiness"
	"quorumta/node/rollout"
	"quorumta/queue"
	"quorumta/queue/fallback"
	"quorumta/queue/intake"
)

const (
	// quorumCheckTimeout is how long the members have to show that they still form a quorum.
	quorumCheckTimeout = 2 * time.Second
	// takeoverTime is how long keepalived normally needs to take the floating address: one health check and four
	// advertisement intervals, with a margin. addressTimeout is how long it may need.
	takeoverTime         = 6 * time.Second
	addressTimeout       = 10 * time.Second
	survivalPollInterval = 100 * time.Millisecond
)

// survivalSwitch starts and ends survival mode at an operator's request.
type survivalSwitch struct {
	fallback        *fallback.Queue
	fallbackGate    *fallbackGate
	cluster         *cluster.Node
	queue           *queue.Queue
	pushes          *rollout.Manager
	readiness       *readiness.Monitor
	floatingAddress *readiness.FloatingMonitor
	draining        *atomic.Bool
	startConfig     *config.File
}

// survive implements admin.Survivor.
func (n *survivalSwitch) survive(ctx context.Context, q api.SurviveRequest) (response *api.SurviveResponse, err error) {
	response = &api.SurviveResponse{Node: n.startConfig.Node, Changed: true}
	if q.End {
		response.Changed, err = n.fallback.EndSurvival()
	} else {
		err = n.startSurvival(ctx, q, response)
	}
	response.Survival = n.fallbackGate.survivalStatus()
	response.FallbackMessages = n.fallback.Len()
	return response, err
}

// startSurvival starts survival mode, waits until clients can reach the node, and adds any obstacles to response.
func (n *survivalSwitch) startSurvival(ctx context.Context, q api.SurviveRequest, response *api.SurviveResponse) error {
	name := n.startConfig.Node
	switch {
	case n.startConfig.Cluster.Witness:
		return fmt.Errorf("%s is a witness, which never accepts or delivers mail; run this command on a full node", name)
	case n.draining.Load():
		return fmt.Errorf("%s is shutting down; start it again first", name)
	case n.confirmQuorum(ctx):
		return fmt.Errorf("%s has a quorum, so it replicates mail and does not need survival mode; nothing was changed", name)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.fallback.Survive(q.By, q.Reason, time.Duration(q.LifeSeconds)*time.Second); err != nil {
		return fmt.Errorf("cannot start survival mode on %s: %w", name, err)
	}
	n.readiness.Check() // wakes the waiting clients
	if !n.fallback.KnowsSuspensions() {
		response.Warnings = append(response.Warnings, "this node has not saved the cluster's pauses and suspensions, so it obeys only those in its own replicas; check quorumta site list")
	}
	if err := cmp.Or(n.fallback.Ready(), n.fallback.CheckStorage()); err != nil {
		response.Warnings = append(response.Warnings, "this node cannot accept mail yet: "+err.Error())
	}
	for _, a := range n.awaitFloatingAddresses(ctx) {
		if a.Holds {
			response.HeldAddresses = append(response.HeldAddresses, a.Address)
			continue
		}
		reason := cmp.Or(a.Obstacle, "another node may have it")
		response.Warnings = append(response.Warnings,
			fmt.Sprintf("this node does not hold the floating address %s: %s; see quorumta cluster status", a.Address, reason))
	}
	return nil
}

// confirmQuorum reports whether the cluster can replicate this node's mail. It asks the control group's leader, because
// members that have just failed still count as reachable.
func (n *survivalSwitch) confirmQuorum(ctx context.Context) bool {
	if reachable, members := n.cluster.Reachable(); reachable <= members/2 {
		return false
	}
	syncCtx, cancel := context.WithTimeout(ctx, quorumCheckTimeout)
	defer cancel()
	return n.pushes.SyncMap(syncCtx) == nil && !errors.Is(n.queue.AwaitReady(ctx), intake.ErrUnavailable)
}

// awaitFloatingAddresses returns the state of the floating addresses once this node holds all that it can, or after
// addressTimeout. A node that gets health checks but knows of no address waits for takeoverTime.
func (n *survivalSwitch) awaitFloatingAddresses(ctx context.Context) []api.NodeAddress {
	if len(n.floatingAddress.Status()) == 0 && n.floatingAddress.IsChecked() {
		timeutil.Sleep(ctx, takeoverTime)
	}
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	isPending := func(a api.NodeAddress) bool {
		return !a.Holds && (a.Installed || a.State == api.AddressCustom) && a.State != api.AddressFaulty
	}
	for {
		addresses := n.floatingAddress.Status()
		if !slices.ContainsFunc(addresses, isPending) || !timeutil.Sleep(ctx, survivalPollInterval) {
			return addresses
		}
	}
}

// survivalStatus returns api.LocalStatus.Survival.
func (n *fallbackGate) survivalStatus() *api.Survival {
	s := n.fallback.Survival()
	if s == nil {
		return nil
	}
	return &api.Survival{By: s.By, Reason: s.Reason, Since: api.Time{Time: s.Since}, Until: api.Time{Time: s.Until}}
}

// recordSurvivalEnd logs and audits that survival mode has ended by itself.
func (n *fallbackGate) recordSurvivalEnd(reason string) {
	n.log.Warn("survival mode has ended", "reason", reason, "messages", n.fallback.Len())
	n.audit.Submit(audit.Record{By: audit.SystemActor, Action: "survival mode ended", Arguments: reason, Affected: []string{n.cluster.Name()}, Count: 1})
}

// isLastNode implements oauth.Options.IsLastNode.
func (n *fallbackGate) isLastNode() bool { return n.fallback.HoldsSurvivalMail() && !n.reachesQuorum() }

// awaitConfiguredOrSurviving waits until the node may handle the mail of local programs, or ctx ends.
func (n *fallbackGate) awaitConfiguredOrSurviving(ctx context.Context) {
	for !n.configGate.isConfigured() && !n.fallback.IsSurviving() && timeutil.Sleep(ctx, survivalPollInterval) {
	}
}
