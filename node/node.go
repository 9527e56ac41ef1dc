package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/health"
	"quorumta/cluster/store"
	"quorumta/internal/pressure"
	"quorumta/internal/tlsutil"
	"quorumta/mail"
	"quorumta/node/readiness"
	"quorumta/node/reload"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/security/clientlimit"
)

// Timeouts of the drain steps. With the default drain_grace they fit in the 90 s that systemd allows for
// stopping, since sessions and deliveries finish concurrently.
const (
	transferTimeout       = 15 * time.Second // transferring leadership
	sessionDrainTimeout   = 30 * time.Second // finishing open transactions
	telemetryFlushTimeout = 5 * time.Second  // exporting traces and metrics
)

// removalLinger is how long a removed node keeps its admin API open, so that a "cluster remove"
// command that is connected to this node can see that the removal has finished.
const removalLinger = 2 * time.Second

// leaderWaitTimeout is how long a starting node delays its first clients while it waits for a leader.
const leaderWaitTimeout = 3 * time.Second

// runNode runs a node until ctx ends or a drain is requested, then drains it and returns nil. Each value from
// reloadSignals reloads the configuration. It fails if the node cannot start or a component fails. n needs only its
// startConfig and version.
func runNode(ctx context.Context, n *node, reloadSignals <-chan os.Signal) error {
	f := n.startConfig
	n.listeners.Store(newListenerSet(f))
	n.listenersChanged = make(chan struct{}, 1)
	n.drainRequested = make(chan struct{}, 1)
	n.minLogLevel.Set(logLevel(f.Log.Level))
	var err error
	n.logOutput, err = openLog(ctx, logOptions{
		File: f, Version: n.version, Level: &n.minLogLevel, History: func(id mail.MessageID) []state.Record { return n.queue.LocalHistory(id) },
	})
	if err != nil {
		return err
	}
	t := n.logOutput.Telemetry
	n.telemetry = t
	n.log = t.Log()
	t.Install()
	defer func() {
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), telemetryFlushTimeout)
		defer cancel()
		if err := t.Shutdown(shutdownCtx); err != nil {
			t.Log().Warn("failed to export some telemetry before shutdown", "error", err)
		}
	}()
	if err := store.AwaitUnlocked(ctx, f.DataDir, n.log); err != nil {
		return err
	}
	if mayStart, err := raiseFormat(ctx, n); !mayStart {
		return err
	}
	err = n.wire()
	if err == nil {
		err = n.registerMetrics()
	}
	if err != nil {
		if n.cluster != nil {
			err = errors.Join(err, n.cluster.Close())
		}
		return n.annotateFallbackMail(err)
	}
	n.cluster.OnLeaving(n.prepareToLeave)
	err = n.annotateFallbackMail(n.run(ctx, reloadSignals))
	n.backups.Close()
	return errors.Join(err, n.cluster.Close())
}

// component is a part of the node that runs in its own goroutine until it is stopped.
type component struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// startComponent runs f in a goroutine, whose context is canceled only by stopping the component. If f fails before
// that, the error is sent to failures, which stops the node.
func startComponent(ctx context.Context, failures chan<- error, name string, f func(context.Context) error) *component {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &component{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		if err := f(ctx); err != nil && ctx.Err() == nil {
			select {
			case failures <- fmt.Errorf("the node's %s component failed: %w", name, err):
			default: // the first failure is enough
			}
		}
	}()
	return r
}

// startServer is like startComponent, but waits until serve has called listening or has returned.
func startServer(ctx context.Context, failures chan<- error, name string, serve func(ctx context.Context, listening func()) error) *component {
	ready := make(chan struct{})
	c := startComponent(ctx, failures, name, func(ctx context.Context) error { return serve(ctx, func() { close(ready) }) })
	select {
	case <-ready:
	case <-c.done:
	}
	return c
}

// stop cancels the component and waits for it to return.
func (c *component) stop() {
	c.cancel()
	<-c.done
}

// runningComponents holds the components of each stop phase, in the order in which they started.
type runningComponents map[stopPhase][]*component

// startComponents starts the components in the given order.
func startComponents(ctx context.Context, failures chan<- error, specs []componentSpec) runningComponents {
	running := runningComponents{}
	for _, s := range specs {
		if s.beforeStart != nil {
			s.beforeStart(ctx)
		}
		if s.serve != nil {
			running[s.phase] = append(running[s.phase], startServer(ctx, failures, s.name, s.serve))
		} else {
			running[s.phase] = append(running[s.phase], startComponent(ctx, failures, s.name, s.run))
		}
	}
	return running
}

// stop stops the components of a phase one by one, the last started first. It may be called again.
func (r runningComponents) stop(phase stopPhase) {
	for _, c := range slices.Backward(r[phase]) {
		c.stop()
	}
}

// stopAll stops the components phase by phase. It calls closeResolver once only the telemetry and the watchdog remain.
func (r runningComponents) stopAll(closeResolver func()) {
	for phase := range stopPhaseCount {
		if phase == stopTelemetry {
			closeResolver()
		}
		r.stop(phase)
	}
}

// run starts the components, waits for a shutdown or failure, and stops them.
func (n *node) run(ctx context.Context, reloadSignals <-chan os.Signal) error {
	failures := make(chan error, 1)
	metrics, err := n.listenMetrics()
	if err != nil {
		return err
	}
	running := startComponents(ctx, failures, n.listComponents(metrics, failures))
	err = n.waitForShutdown(ctx, failures, reloadSignals)
	if err == nil {
		n.shutDownGracefully(ctx, running)
	}
	running.stopAll(n.resolver.Close)
	n.log.Info("node stopped")
	return err
}

// announceStart logs the start with the warnings about the configuration, and notifies systemd.
func (n *node) announceStart() {
	n.log.Info("node started", "version", n.version, "cluster", n.cluster.ClusterID(),
		"listeners", fmt.Sprint(n.smtp.Addresses()), "fips140", tlsutil.FIPSMode())
	for _, w := range append(n.startConfig.Warnings(), hostWarnings(n.startConfig)...) {
		n.log.Warn(w.String())
	}
	n.notifySystemd("READY=1")
}

// awaitLeaders waits up to leaderWaitTimeout for the queue to become ready. A new node knows no leader yet,
// and a late greeting is better than a rejection.
func (n *node) awaitLeaders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderWaitTimeout)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for errors.Is(n.queue.Ready(), intake.ErrUnavailable) && !n.draining.Load() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// waitForShutdown handles reloads until the node must stop. It returns nil for a drain, or the fatal error.
func (n *node) waitForShutdown(ctx context.Context, failures <-chan error, reloadSignals <-chan os.Signal) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.drainRequested:
			return nil
		case err := <-failures:
			if errors.Is(err, cluster.ErrRemoved) && n.inboundStopped.Load() && n.fallback.Len() == 0 {
				n.log.Info("this node has been removed from the cluster; shutting down", "reason", err)
				time.Sleep(removalLinger)
				return nil
			}
			n.log.Error("fatal error; shutting down", "error", err)
			return err
		case <-reloadSignals:
			n.logOutput.Reopen()
			_ = n.reloadAndRecord(reloadRequest{trigger: reload.TriggerReload}) // already logged
		case q := <-n.pushes.reloadRequests:
			n.logOutput.Reopen()
			q.done <- n.reloadAndRecord(q)
		}
	}
}

// stopAcceptingMail fails the readiness check, waits for the grace period so that load balancers react, and
// drains the SMTP sessions. Only a restart undoes it.
func (n *node) stopAcceptingMail(ctx context.Context) error {
	n.stopInboundMu.Lock()
	defer n.stopInboundMu.Unlock()
	if n.inboundStopped.Load() {
		return nil
	}
	n.draining.Store(true)
	if !n.isSoleSurvivor() && n.cluster.StandDownReason() == nil {
		time.Sleep(time.Duration(n.drainGraceNanos.Load()))
	}

	drainCtx, cancel := context.WithTimeout(ctx, sessionDrainTimeout)
	defer cancel()
	err := n.smtp.Drain(drainCtx)
	n.inboundStopped.Store(true)
	return err
}

// isSoleSurvivor reports whether this node depends on its fallback queue, and no peer can take its clients. A grace
// period would then only prolong the outage.
func (n *node) isSoleSurvivor() bool {
	return n.fallbackGate.usesFallback() && len(n.view.servingPeers()) == 0 && errors.Is(n.queue.Ready(), intake.ErrUnavailable)
}

// shutDownGracefully transfers leadership, then lets sessions and deliveries finish. Leadership goes first, so
// that killing the node later causes no failover.
func (n *node) shutDownGracefully(ctx context.Context, running runningComponents) {
	ctx = context.WithoutCancel(ctx)
	n.notifySystemd("STOPPING=1")
	n.log.Info("draining", "grace", time.Duration(n.drainGraceNanos.Load()).String())
	n.draining.Store(true)
	n.transferLeadership(ctx)
	var delivering sync.WaitGroup
	if needsFallback := n.fallbackGate.usesFallback() && !n.queue.CanCommit(0); !n.view.leadsAnyShard() && !needsFallback {
		delivering.Go(func() { running.stop(stopDelivery) })
	}
	if err := n.stopAcceptingMail(ctx); err != nil {
		n.log.Warn("closed SMTP sessions that did not finish before shutdown", "error", err)
	}
	n.fallbackGate.lingerForFallback(ctx)
	delivering.Wait()
	running.stop(stopDelivery)
	n.transferLeadership(ctx) // shards that no other node could take earlier
}

// leadsAnyShard reports whether this node leads any shard.
func (n *clusterView) leadsAnyShard() bool {
	return slices.ContainsFunc(n.cluster.Nodes(), func(x health.NodeStatus) bool {
		return x.Name == n.cluster.Name() && len(x.LedShards) > 0
	})
}

// transferLeadership transfers every shard that another node can lead, and logs failures.
func (n *node) transferLeadership(ctx context.Context) {
	transferCtx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := n.cluster.Drain(transferCtx); err != nil {
		n.log.Warn("failed to transfer leadership of some shards; the remaining nodes will elect new leaders", "error", err)
	}
}

// beginDrain requests a drain and returns immediately.
func (n *node) beginDrain() {
	select {
	case n.drainRequested <- struct{}{}:
	default: // already requested
	}
}

// observeReadiness returns the current state on which the node's readiness depends.
func (n *node) observeReadiness() readiness.Observation {
	o := readiness.Observation{
		Draining: n.draining.Load(), SlowDisk: !n.cluster.Healthy(), WaitingErr: n.cluster.StartupWaitReason(),
		QueueErr: n.queue.Ready(), KeysErr: n.cluster.MissingKey(),
	}
	o.StandDownErr = n.cluster.StandDownReason()
	o.DependencyErr = n.withdrawal.Err()
	o.ConfigErr = n.configGate.fetchingConfigErr()
	o.MaxWait = time.Duration(n.runningConfig.Load().OutageWait)
	if o.QueueErr != nil {
		o.Reachable, o.Members = n.cluster.Reachable()
		if n.resources.checkResources() != nil || n.fallback.IsSurviving() {
			o.MaxWait = 0
		}
	}
	return o
}

// exitOnStorageFailure exits the process after a disk failure, since nothing may be acknowledged any more. It
// closes the listeners first, because a process with a thread stuck in the kernel keeps them open.
func (n *node) exitOnStorageFailure(err error) {
	n.log.Error("storage failure; stopping the node", "error", err)
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if n.smtp != nil {
			_ = n.smtp.Drain(canceled)
		}
		shutdownCtx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = n.telemetry.Flush(shutdownCtx)
	}()
	exitTimer := time.NewTimer(2 * time.Second)
	defer exitTimer.Stop()
	select {
	case <-done:
	case <-exitTimer.C:
	}
	os.Exit(1)
}

// listenMetrics opens the metrics listener. It returns nil if none is configured.
func (n *node) listenMetrics() (net.Listener, error) {
	if n.startConfig.Admin.Metrics == "" {
		return nil, nil
	}
	l, err := n.machine.listen(n.startConfig.Admin.Metrics)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for /metrics: %w", err)
	}
	// Health checks must get a response while clients are refused, or a shortage on all nodes would remove them all
	// from the load balancer. They may use a quarter of the reserved file descriptors.
	guard := clientlimit.Guard{Log: n.log, Meter: n.telemetry.Meter("clients")}
	limit := pressure.FileLimit()
	reserved := limit - pressure.ClientThreshold(limit)
	return clientlimit.Listen(l, clientlimit.Options{Name: "metrics", MaxTotal: int(min(200, reserved/4)), MaxPerClient: 50, Guard: guard}), nil
}

// logLevel converts a configured level name. The default is info.
func logLevel(name string) slog.Level {
	return map[string]slog.Level{"debug": slog.LevelDebug, "warn": slog.LevelWarn, "error": slog.LevelError}[name]
}
