package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/admin/audit"
	"quorumta/cluster"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/node/readiness"
	"quorumta/node/rollout"
	"quorumta/queue"
	"quorumta/queue/fallback"
	"quorumta/queue/intake"
	"quorumta/smtp"
)

// fallbackLinger is how long a stopping node gives its last messages to leave the fallback queue.
const fallbackLinger = 2 * time.Second

// fallbackGate decides whether the node may and must handle mail on its own, with its fallback queue.
type fallbackGate struct {
	fallback   *fallback.Queue
	cluster    *cluster.Node
	view       *clusterView
	queue      *queue.Queue
	pushes     *rollout.Manager
	configGate *configGate
	listeners  *atomic.Pointer[listenerSet]
	audit      *audit.Trail
	log        *slog.Logger
}

// wireFallback opens the fallback queue. A node has one even if no listener uses it, since it may hold earlier mail.
func (n *node) wireFallback() (err error) {
	n.fallbackGate = &fallbackGate{
		cluster: n.cluster, view: n.view, queue: n.queue, pushes: n.pushes.Manager, configGate: n.configGate, listeners: &n.listeners,
		audit: n.records.Audit, log: n.log,
	}
	n.fallback, err = fallback.Open(fallback.Options{
		FS:            n.dataFS(),
		DataDir:       n.startConfig.DataDir,
		SpoolDir:      filepath.Join(n.startConfig.DataDir, "spool"),
		MinFreeBytes:  n.minFreeDiskBytes(),
		Cluster:       n.queue,
		Keys:          n.cluster.Keys(),
		FormatVersion: n.view.formatVersion,
		Enabled:       n.fallbackGate.hasFallbackListener,
		CheckEligible: n.fallbackGate.checkFallbackEligible,
		HasQuorum:     n.fallbackGate.reachesQuorum,
		Deliver: func(ctx context.Context, r *fallback.DeliveryRun) bool {
			return n.delivery.DeliverFallback(ctx, r.Replica, r.Message, r.Recipients, r)
		},
		OnSurvivalEnd: n.fallbackGate.recordSurvivalEnd,
		Log:           n.log,
		Meter:         n.telemetry.Meter("queue"),
	})
	if err != nil {
		return err
	}
	n.fallbackGate.fallback = n.fallback
	n.cluster.ReportKeys(n.fallback.KeysInUse)
	n.telemetry.SetFallbackReady(n.checkFallbackReady)
	return nil
}

// dataFS returns the file system of the data directory.
func (n *node) dataFS() vfs.FS {
	if n.machine.disk == nil {
		return vfs.Default
	}
	return n.machine.disk
}

// usesFallback reports whether any client may use the fallback queue.
func (n *fallbackGate) usesFallback() bool {
	return n.hasFallbackListener() || n.fallback.IsSurviving()
}

// hasFallbackListener reports whether any listener sets fallback_queue.
func (n *fallbackGate) hasFallbackListener() bool {
	return slices.ContainsFunc(n.listeners.Load().Configured, func(l value.Listener) bool { return l.FallbackQueue != "" })
}

// checkFallbackEligible returns why this node must not handle mail on its own, or nil.
func (n *fallbackGate) checkFallbackEligible() error {
	if err := n.cluster.StartupWaitReason(); err != nil {
		return err
	}
	switch {
	case n.cluster.Map().Version == 0:
		return errors.New("this node has never reached a quorum")
	case !n.configGate.isConfigured() && n.pushes.RunsUnconfirmed():
		return errors.New("this node has started with an unconfirmed configuration")
	}
	return nil
}

// reachesQuorum reports whether this node has the cluster's configuration, and would learn of changes.
func (n *fallbackGate) reachesQuorum() bool {
	if n.queue.Ready() == nil {
		return n.configGate.isConfigured()
	}
	reachable, members := n.cluster.Reachable()
	return n.configGate.isConfigured() && reachable > members/2
}

// checkFallbackReady implements /readyz?fallback.
func (n *node) checkFallbackReady() error {
	err := n.readiness.Err()
	problem, unready := errors.AsType[*readiness.Problem](err)
	switch {
	case unready && !n.fallbackGate.usesFallback():
		return n.annotateWaitingAllowed(problem)
	case n.draining.Load(), !n.fallbackGate.usesFallback(), unready && problem.Reason == readiness.SlowDisk:
		return err
	case unready:
		return cmp.Or(n.withdrawal.Err(), n.fallback.Ready(), n.fallback.CheckStorage())
	}
	return n.fallback.CheckStorage() // a node stays ready while the disks of the others stall
}

// annotateWaitingAllowed returns p, with a note if clients may wait for the outage to end. The shipped health checks of
// HAProxy and keepalived look for these words. The floating address stays only if no other node can have a quorum,
// because such a node would take it and disconnect the waiting clients.
func (n *node) annotateWaitingAllowed(p *readiness.Problem) error {
	_, limit := n.readiness.OutageWait()
	isOutage := p.Reason == readiness.NoQuorum || p.Reason == readiness.NoShard || p.Reason == readiness.Starting
	switch {
	case limit == 0 || !isOutage:
		return p
	case p.Reason == readiness.NoQuorum && n.cluster.OthersLackQuorum():
		return fmt.Errorf("%w; clients are kept waiting, and no quorum exists elsewhere", p)
	}
	return fmt.Errorf("%w; clients are kept waiting", p)
}

// fallbackProblem returns why a configured fallback queue would not accept mail, or "".
func (n *fallbackGate) fallbackProblem() string {
	err := cmp.Or(n.fallback.Ready(), n.fallback.CheckStorage())
	if err == nil || !n.usesFallback() {
		return ""
	}
	return err.Error()
}

// prepareToLeave stops accepting mail, and delays the node's removal until its fallback queue is empty.
func (n *node) prepareToLeave(ctx context.Context) error {
	err := n.stopAcceptingMail(ctx)
	if count := n.fallback.Len(); count > 0 {
		n.log.Warn("this node leaves the cluster once it has handed over its fallback queue", "messages", count)
		n.fallback.AwaitEmpty(ctx)
	}
	return err
}

// lingerForFallback gives the fallback queue of a stopping node a moment to deliver or hand over its mail.
func (n *fallbackGate) lingerForFallback(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, fallbackLinger)
	defer cancel()
	if !n.fallback.AwaitEmpty(ctx) {
		n.log.Warn("the fallback queue holds mail that the cluster lacks; keep the data directory and start this node again", "messages", n.fallback.Len())
	}
}

// annotateFallbackMail adds the mail in the fallback queue to an error that says that this node can never run again.
func (n *node) annotateFallbackMail(err error) error {
	if !errors.Is(err, cluster.ErrObsolete) {
		return err
	}
	paths, listErr := fallback.ListFiles(n.dataFS(), n.startConfig.DataDir)
	if len(paths) == 0 {
		return errors.Join(err, listErr)
	}
	return fmt.Errorf("run quorumta queue import on %s before you delete it, because its fallback queue holds mail that the cluster lacks (messages: %d): %w",
		n.startConfig.DataDir, len(paths), err)
}

// fallbackStore adapts the fallback queue to smtp.Fallback.
type fallbackStore struct{ *fallback.Queue }

// Begin implements smtp.Fallback.
func (s fallbackStore) Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, received func(mail.MessageID) []byte) (smtp.Upload, error) {
	return s.Queue.Begin(ctx, f, w, received), nil
}
