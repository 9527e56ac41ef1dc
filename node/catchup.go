package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"quorumta/cluster"
	"quorumta/config"
	"quorumta/internal/timeutil"
	"quorumta/node/rollout"
	"quorumta/queue"
)

const (
	// catchUpInterval is how often a node checks whether it has caught up with the cluster's configuration, and
	// contactInterval how often it then checks that it is still in contact.
	catchUpInterval = 20 * time.Millisecond
	contactInterval = 200 * time.Millisecond
	// briefPolicyWait is how long every client waits for the configuration, even if it may not wait during an outage.
	// It outlasts catchUpTimeout, so that no client is refused unless the node lacks a version.
	briefPolicyWait = catchUpTimeout + time.Second
)

// errFetchingConfig is why a node is not ready while clients wait for its configuration.
var errFetchingConfig = errors.New("fetching a configuration version that this node has missed")

// configGate makes servers and clients wait while the node may lack the current configuration.
type configGate struct {
	configWait    *configWait
	cluster       *cluster.Node
	view          *clusterView
	queue         *queue.Queue
	pushes        *rollout.Manager
	draining      *atomic.Bool
	runningConfig *atomic.Pointer[config.File]
}

// wireConfigGate creates the configGate of a node that is starting.
func (n *node) wireConfigGate() {
	gate := &configGate{cluster: n.cluster, view: n.view, queue: n.queue, pushes: n.pushes.Manager, draining: &n.draining, runningConfig: &n.runningConfig}
	gate.configWait = newConfigWait(gate.pushes, gate.observeCatchUp)
	n.configGate = gate
}

// observeCatchUp returns the current state on which n.configWait depends.
func (n *configGate) observeCatchUp() catchUpState {
	reachable, members := n.cluster.Reachable()
	return catchUpState{
		inContact:   reachable > members/2,
		hasQuorum:   n.queue.Ready() == nil || n.view.leadsAnyShard(),
		applying:    n.pushes.IsApplying(),
		unconfirmed: !n.isConfigured() && n.pushes.RunsUnconfirmed(),
	}
}

// watchCatchUp keeps n.configWait up to date until ctx ends.
func (n *configGate) watchCatchUp(ctx context.Context) error {
	for {
		interval := catchUpInterval
		if n.configWait.Update() == nil && n.isConfigured() {
			interval = timeutil.UntilAlignedTick(contactInterval)
		}
		if !timeutil.Sleep(ctx, interval) {
			return nil
		}
	}
}

// isConfigured reports whether the node may handle mail with its configuration.
func (n *configGate) isConfigured() bool { return n.configWait.IsConfigured() }

// fetchingConfigErr returns errFetchingConfig if it applies, and otherwise nil.
func (n *configGate) fetchingConfigErr() error {
	if n.configWait.IsFetching() {
		return errFetchingConfig
	}
	return nil
}

// awaitConfiguration delays a server until the node is configured or is stopping. It gives up at the deadline,
// so that clients learn that there is no quorum, unless the node runs an unconfirmed configuration.
func (n *configGate) awaitConfiguration(ctx context.Context, deadline time.Time) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !n.draining.Load() && (time.Now().Before(deadline) || n.pushes.RunsUnconfirmed()) {
		select {
		case <-tick.C:
		case <-n.configWait.configured:
			return
		case <-ctx.Done():
			return
		}
	}
}

// runSendAPI runs the HTTP API until ctx ends.
func (n *node) runSendAPI(ctx context.Context) error {
	n.configGate.awaitConfiguration(ctx, time.Now().Add(catchUpTimeout))
	return n.apiListener.Run(ctx)
}

// rejectsConnections reports whether an SMTP client gets 421 unless it may wait during an outage. A client that arrives
// between the quorum and the cluster's configuration waits briefly for the latter.
func (n *node) rejectsConnections() bool {
	return n.readiness.RejectsConnections() || !n.configGate.awaitPolicyFor(briefPolicyWait)
}

// outageWait implements smtp.Options.Outage. The wait for a configuration counts as an outage of its own, because the
// time for the one before it may be up.
func (n *node) outageWait() (changed <-chan struct{}, limit time.Duration) {
	if ended := n.configGate.configWait.Pending(); ended != nil {
		return ended, time.Duration(n.runningConfig.Load().OutageWait)
	}
	return n.readiness.OutageWait()
}

// awaitPolicy lets a transaction or an API request wait for a configuration that the node has missed. It reports
// whether the node may now use its policy.
func (n *configGate) awaitPolicy() bool {
	return n.awaitPolicyFor(max(briefPolicyWait, time.Duration(n.runningConfig.Load().OutageWait)))
}

// awaitPolicyFor is awaitPolicy with the given limit. It also gives up when the node drains.
func (n *configGate) awaitPolicyFor(limit time.Duration) bool {
	ended := n.configWait.Pending()
	for deadline := time.Now().Add(limit); ended != nil; ended = n.configWait.Pending() {
		if n.draining.Load() || !time.Now().Before(deadline) {
			return false
		}
		select {
		case <-ended:
		case <-time.After(contactInterval):
		}
	}
	return true
}
